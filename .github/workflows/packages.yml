name: Packages

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The clone belongs to another user than the container's, so git would not read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check that the tag names this version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: apt-get update && apt-get install --yes --no-install-recommends lintian rpm rpmlint gcc-aarch64-linux-gnu
      - run: rustup target add aarch64-unknown-linux-gnu
      # It fetches the old C library with which the executable is linked.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # The sources are tested before they are tagged.
      - run: cargo xtask release --no-tests
      - name: Check that no architecture was skipped
        run: ls target/packages/*_amd64.deb target/packages/*_arm64.deb
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages
          if-no-files-found: error

  almalinux:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        release: [9, 10]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: packages
          path: packages
      # A job's own container cannot boot systemd.
      - name: Boot AlmaLinux
        run: >
          docker run --detach --name node --hostname node --privileged --volume "$PWD:/src:ro"
          almalinux/${{ matrix.release }}-init
      - run: docker exec node /src/packaging/rpm/try-on-almalinux /src/packages
      - if: failure()
        run: docker exec node journalctl --no-pager --lines 200

  # Only this job gets the key. It compiles xtask before it imports the key, and it does not compile Systole.
  sign:
    if: github.ref_type == 'tag'
    needs: almalinux
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.100-bookworm
    environment: signing
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: packages
          path: packages
      - run: apt-get update && apt-get install --yes --no-install-recommends apt-utils createrepo-c gnupg rpm
      - run: cargo install --locked --debug --path xtask
      - name: Sign the files and lay out the repositories
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          FINGERPRINT: ${{ vars.SIGNING_FINGERPRINT }}
        run: |
          GNUPGHOME=$(mktemp -d)
          export GNUPGHOME
          trap 'rm -rf "$GNUPGHOME"' EXIT
          printenv SIGNING_KEY | gpg --batch --import
          xtask sign packages --key "$FINGERPRINT"
      - uses: actions/upload-artifact@v4
        with:
          name: downloads
          path: packages/signed/downloads
          if-no-files-found: error
      - uses: actions/upload-pages-artifact@v3
        with:
          path: packages/signed/repository

  release:
    needs: sign
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: downloads
          path: downloads
      - name: Publish the packages, tarballs and checksums
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes 'CHANGELOG.md says what has changed.' downloads/*

  repositories:
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@v4
