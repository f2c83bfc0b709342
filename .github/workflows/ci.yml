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
      image: rust:1.100-bookworm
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
          persist-credentials: false
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.7
      - run: rustup default 1.100
      - run: cargo install --locked cargo-deny@0.22.3
      - run: cargo xtask audit
