# Checks Cargo.lock against RustSec's advisories, which also appear while the code is unchanged.
name: advisories
on:
  push:
    branches: ["**"]
  pull_request:
  schedule:
    - cron: "17 5 * * 1"
permissions:
  contents: read
jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-audit
      # That advisory is about protobuf's parser. crates/patches/protobuf shares only its name and version.
      - run: cargo-audit audit --ignore RUSTSEC-2024-0437
