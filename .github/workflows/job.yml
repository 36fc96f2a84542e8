# One command of the checks or tests, on a machine that is set up for it. The other workflows call this.
name: job
on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      # Tells apart the logs and caches of the calls in one run.
      name:
        type: string
        required: true
      long:
        type: boolean
        default: false
permissions:
  contents: read
jobs:
  job:
    runs-on: ubuntu-24.04
    # Debian has the browsers as packages, which the tests install as root.
    container:
      image: rust:1.95-bookworm
      # The tests of full disks mount small file systems, which Docker's default profiles forbid.
      options: --init --shm-size 1g --security-opt seccomp=unconfined --security-opt apparmor=unconfined --cap-add SYS_ADMIN
    timeout-minutes: ${{ inputs.long && 360 || 90 }}
    steps:
      # Some tests build earlier releases.
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/go.mod
          cache-dependency-path: tests/go.sum
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      # Long tests install Kubernetes, Trunk and wasm-pack from conda-forge.
      - if: inputs.long
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # The tests of Python clients install them into a virtual environment.
      - run: apt-get update && apt-get install -y python3-venv
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # The home belongs to the runner's user, and Firefox may then refuse to run as root.
      - run: chown root "$HOME"
      - run: rustup component add clippy rustfmt
      - uses: Swatinem/rust-cache@v2
        with:
          # Long tests share the cache of the job that builds most.
          shared-key: ${{ inputs.long && 'package' || inputs.name }}
          cache-on-failure: true
          # No other ref can read the cache of a tag or a pull request.
          save-if: ${{ startsWith(github.ref, 'refs/heads/') }}
      - run: ${{ inputs.command }}
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v6
        with:
          name: logs-${{ inputs.name }}-${{ github.run_attempt }}
          path: |
            target/test-logs
            tests/corpus/*/failed-*
