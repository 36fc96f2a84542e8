# What .ci/run does, as parallel jobs, on each push and pull request.
name: ci
on:
  push:
    branches: ["**"]
  pull_request:
permissions:
  contents: read
jobs:
  ci:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: verify
            command: cargo xtask verify
          - name: rust
            command: |
              cargo test --no-fail-fast || failed=1
              cargo xtask test --only native,checkers,go-modules,fixtures
              test -z "${failed:-}"
          - name: web-ui
            command: cargo xtask test --only browser,wasm,unit,size,imports,hooks
          - name: package
            command: cargo xtask test --only package,edge,mixed,node
    uses: ./.github/workflows/job.yml
    with:
      name: ${{ matrix.name }}
      command: ${{ matrix.command }}
