name: Full tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # As in ci.yml, which says why.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
      volumes: [/tmp]
    env:
      CARGO_INCREMENTAL: "0"
      CARGO_PROFILE_DEV_CODEGEN_UNITS: "1"
    steps:
      - uses: actions/checkout@v4
        with:
          # The last release is built from the history, and upgraded.
          fetch-depth: 0
          persist-credentials: false
      # The clone belongs to another user than the container's, so git would not read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: rustup component add clippy rustfmt
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: cargo xtask test --full
