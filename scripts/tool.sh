#!/usr/bin/env bash
# Runs a pinned version of a development tool, and installs it in bin/ on first use. No go.mod names these tools,
# so users of the library never download them.
#
#   scripts/tool.sh go-licenses|golangci-lint|gotestsum|govulncheck [ARGUMENT...]
set -euo pipefail

name=${1:-}
case $name in
  go-licenses) version=2.0.1 package=github.com/google/go-licenses/v2 ;;
  golangci-lint) version=2.16.0 package=github.com/golangci/golangci-lint/v2/cmd/golangci-lint ;;
  gotestsum) version=1.13.0 package=gotest.tools/gotestsum ;;
  govulncheck) version=1.11.0 package=golang.org/x/vuln/cmd/govulncheck ;;
  *) echo 'usage: scripts/tool.sh go-licenses|golangci-lint|gotestsum|govulncheck [ARGUMENT...]' >&2; exit 2 ;;
esac
prefix=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/bin/$name-$version

# Compiling these two tools takes minutes, so conda-forge's builds are preferred where micromamba is installed.
from_conda() {
  [[ $name == golangci-lint || $name == go-licenses ]] && command -v micromamba >/dev/null &&
    micromamba create -q -y -p "$prefix" -c conda-forge "$name=$version"
}

[ -x "$prefix/bin/$name" ] || from_conda >&2 || GOBIN=$prefix/bin go install "$package@v$version"
exec "$prefix/bin/$name" "${@:2}"
