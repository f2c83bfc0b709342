name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests install Debian's packages, and their labs create namespaces and mounts.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
      # Overlays cannot be written on the container's own file system, which is one.
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup component add clippy rustfmt
      # Some labs run as an ordinary user, whom Ubuntu denies user namespaces. The privileged container may change that for its host.
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: .ci/run

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          # The public interface is compared with that of the last release.
          fetch-depth: 0
          persist-credentials: false
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.7
      # Each version of cargo-semver-checks reads the output of only a few versions of rustdoc.
      - run: rustup default 1.95.0
      - run: cargo install --locked cargo-deny@0.19.0 cargo-semver-checks@0.51.0
      - run: cargo xtask audit
