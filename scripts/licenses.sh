#!/usr/bin/env bash
# Saves the licenses of the modules that dedupctl links in bin/licenses/SYSTEM. GoReleaser adds them to its archives.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

scripts/tool.sh go-licenses help >/dev/null # installs the tool for this machine, before GOOS is set

# Without GOROOT, go-licenses can mistake every package for a part of the standard library, and silently save nothing.
GOROOT=$(go env GOROOT)
export GOROOT CGO_ENABLED=0
for system in linux darwin windows; do
  GOOS=$system scripts/tool.sh go-licenses save ./cmd/dedupctl --force --save_path "bin/licenses/$system" \
    --ignore github.com/rocketmq-dedup
done
