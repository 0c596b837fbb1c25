# Started by hand on main; RELEASING.md has the steps. One workflow both tags and publishes, because tags that a
# workflow pushes start no other workflow.
name: release
on:
  workflow_dispatch:
    inputs:
      version:
        description: the version, such as v0.1.0
        required: true
permissions:
  contents: read
concurrency: release
jobs:
  ci:
    uses: ./.github/workflows/ci.yml
  long:
    uses: ./.github/workflows/long.yml
    with:
      strict: true
  vulnerabilities:
    uses: ./.github/workflows/vulnerabilities.yml
  release:
    needs: [ci, long, vulnerabilities]
    runs-on: ubuntu-latest
    timeout-minutes: 45
    permissions:
      contents: write
    env:
      VERSION: ${{ inputs.version }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          check-latest: true
          cache: false # a release is built from the sources alone
      - uses: goreleaser/goreleaser-action@v6
        with:
          version: "~> v2.11"
          install-only: true
      - name: Build everything first, because a tag cannot be taken back
        run: goreleaser release --snapshot --clean
      - run: scripts/release.sh tag "$VERSION"
      - run: GORELEASER_CURRENT_TAG="$VERSION" goreleaser release --clean
        env:
          GITHUB_TOKEN: ${{ github.token }}
