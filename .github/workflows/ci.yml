name: ci
on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by release.yml
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --init # Otherwise process 1 reaps no orphans, and tests wait for zombies.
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
      - run: bash .ci/run
  old-client: # rocketmq-client-go v2.1.2
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --init # Otherwise process 1 reaps no orphans, and tests wait for zombies.
    timeout-minutes: 20
    steps:
      - run: apt-get update && apt-get install -y ca-certificates
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
      - run: scripts/services.sh tools
      - name: Run the old service
        shell: bash
        run: |
          scripts/services.sh up rocketmq redis
          servers=$(scripts/services.sh env strict)
          eval "$servers"
          go test -v -run TestAnOldService ./test/install -oldclient
  newest: # the quick tier on the latest Go
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --init # Otherwise process 1 reaps no orphans, and tests wait for zombies.
    timeout-minutes: 45
    env:
      GOTOOLCHAIN: local
    steps:
      - run: apt-get update && apt-get install -y ca-certificates
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - run: scripts/test.sh
  portable:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache-dependency-path: "**/go.sum"
      - run: go vet work
      - if: runner.os == 'Windows'
        run: go test -short -tags=synctests work # scripts/compiler.sh explains the tag.
      - if: runner.os == 'macOS'
        run: brew install redis && /bin/bash scripts/test.sh
  site:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
      - run: scripts/site.sh
      - uses: actions/upload-artifact@v4
        with:
          name: site
          path: bin/site
  compose: # docs/getting-started.md to its end, with the servers of compose.yaml
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache-dependency-path: "**/go.sum"
      - run: go test -v -timeout 15m ./sample/gettingstarted -compose
      - if: failure()
        run: docker compose ps --all && docker compose logs --tail 200
  image:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - run: docker build --build-arg VERSION=v0.0.0-ci -t dedupctl .
      - run: docker run --rm --read-only dedupctl --version | grep v0.0.0-ci
