# Apart from ci.yml, because a new entry in the vulnerability database can fail it without a change of ours.
name: vulnerabilities
on:
  push:
    branches: [main]
  pull_request:
    paths: ["**/go.mod", go.work]
  schedule:
    - cron: "17 3 * * 1"
  workflow_call:
permissions:
  contents: read
jobs:
  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          check-latest: true # the standard library is checked, too
          cache-dependency-path: "**/go.sum"
      - run: scripts/vulncheck.sh
