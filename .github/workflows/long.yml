# Further seeds and the soak, each week and on request. No release waits for them.
name: long
on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: simulator
            tests: vopr,operator,slow-lines,upkeep,class,guest-writes
          - name: models
            tests: mvcc-model,wal-crash,replicas,archives
          - name: kills
            tests: native-kill,browser-kill,histories,robustness
          - name: fuzz-members
            tests: fuzz-frame,fuzz-command,fuzz-snapshot,fuzz-wal,fuzz-node_follower,fuzz-node_candidate,fuzz-node_leader,fuzz-node_learner
          - name: fuzz-files
            tests: fuzz-backup,fuzz-etcd_log,fuzz-archive,fuzz-k8s
          - name: fuzz-connections
            tests: fuzz-gateway,fuzz-socket,fuzz-certificate,fuzz-token,fuzz-server_name,fuzz-authority,fuzz-node_authority
          - name: soak
            tests: soak,renewals
    uses: ./.github/workflows/job.yml
    with:
      long: true
      name: ${{ matrix.name }}
      command: cargo xtask test --long ${{ matrix.tests }}
