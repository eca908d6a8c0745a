name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  # Runs `--full` on main every Sunday.
  schedule:
    - cron: "17 2 * * 0"

permissions:
  contents: read

concurrency:
  # With the event in the name, a push does not cancel the scheduled run.
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # The tests compare with Debian 12's packages, and create namespaces and containers.
    container:
      image: rust:1-bookworm
      options: --privileged --init --cgroupns=host --shm-size=1g
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade test builds the previous release.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        env:
          VERSION: 3.10.3
        run: |
          curl -fsSL "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION/apache-maven-$VERSION-bin.tar.gz" | tar -xz -C /opt
          echo "/opt/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # The builds of setup-python need a newer glibc than Debian 12 has.
      - name: Install Python
        run: |
          micromamba create --yes --prefix /opt/python --channel conda-forge python=3.15
          ln -s /opt/python/bin/python3 /usr/local/bin/python3
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      # A cache's version depends on whether zstd is present, and .ci/run installs it. Without this
      # step, the caches would be saved under another version than the next run looks for.
      - run: apt-get update && apt-get install -y zstd
      - uses: Swatinem/rust-cache@v2
      - name: Cache the downloads and Go's build results
        uses: actions/cache@v6
        with:
          path: |
            ~/.cache/go-build
            ~/.m2/repository
            ~/.npm
            ~/go/pkg/mod
          key: clients-${{ hashFiles('.ci/clients', 'tests/clients/**/*.sum', 'tests/clients/java/pom.xml', 'console/package-lock.json') }}
          restore-keys: clients-
      - run: .ci/run ${{ (github.ref_type == 'tag' || github.event_name == 'schedule') && '--full' || '' }}
      # The Rust cache would keep only parts of these installations.
      - run: rm -rf target/ci

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup update stable
      - uses: Swatinem/rust-cache@v2
      - run: .ci/macos

  artifacts:
    if: github.ref_type == 'tag'
    needs: [linux, macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - name: Check that the tag names the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup update stable
      - run: rustup target add {x86_64,aarch64}-unknown-linux-{gnu,musl}
      - run: rustup component add llvm-tools
      - run: pip install -r packaging/requirements.txt
      - run: sudo apt-get update && sudo apt-get install -y rpm
      - run: cargo install --locked cargo-auditable@0.7.8
      - run: cargo xtask dist
      - uses: actions/upload-artifact@v7
        with:
          name: etch-${{ github.ref_name }}
          path: target/packages
          if-no-files-found: error
