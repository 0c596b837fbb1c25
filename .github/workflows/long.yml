# The long tier of the tests. Each of its parts is a job; scripts/test.sh describes them.
name: long
on:
  schedule:
    - cron: "43 1 * * 0"
  workflow_dispatch:
  workflow_call: # by release.yml
    inputs:
      strict:
        description: fail if an entry of the version matrix cannot be downloaded
        type: boolean
permissions:
  contents: read
jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        part: [engine, stores, chaos, transactions, kills, brokers, tool, mysql, clusters, versions, rocketmq-4, proxy, grpc, grpc-local, stalls]
    runs-on: ubuntu-latest
    container:
      image: debian:12
      # Without --init, process 1 reaps no orphans, and tests wait for zombies. OceanBase needs --privileged for its
      # network namespace.
      options: --init ${{ matrix.part == 'clusters' && '--privileged' || '' }}
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y ca-certificates
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache-dependency-path: "**/go.sum"
      - run: scripts/test.sh long ${{ matrix.part }}
        env:
          DEDUP_MATRIX_STRICT: ${{ inputs.strict && '1' || '' }}
