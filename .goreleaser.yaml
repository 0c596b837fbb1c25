# Builds dedupctl for a release; .github/workflows/release.yml runs it. To try it out:
#
#   goreleaser release --snapshot --clean
version: 2
project_name: dedupctl
dist: bin/dist

git:
  ignore_tags: ["*/*"] # the tags of the nested modules, such as cmd/dedupctl/v0.1.0

before:
  hooks: [scripts/licenses.sh]

builds:
  # The build needs go.work, because no go.sum has the checksums of our own modules. So leave gomod.proxy off.
  - dir: cmd/dedupctl
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    flags: [-trimpath]
    ldflags: ["-s -w -X main.version=v{{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  - files:
      - LICENSE
      - README.md
      - README.zh.md
      - CHANGELOG.md
      - {src: "bin/licenses/{{ .Os }}", dst: licenses}
      - {src: admin/console/static/uplot.LICENSE, dst: licenses/uplot/LICENSE} # the web UI's charts
    format_overrides:
      - {goos: windows, formats: [zip]}

checksum:
  name_template: checksums.txt

changelog:
  disable: true # CHANGELOG.md is written by hand

release:
  prerelease: auto
  replace_existing_artifacts: true # so that a failed upload can be repeated
  header: The changes are in [CHANGELOG.md](../../blob/{{ .Tag }}/CHANGELOG.md).
