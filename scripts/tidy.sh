#!/usr/bin/env bash
# Runs "go mod tidy" in every module; arguments, such as -diff, are passed on. Tidy ignores go.work and would look
# for our own modules on the network. So it works on a copy of go.mod that has the replace lines of go.work.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
root=$PWD
copy=$(mktemp -d)
trap 'rm -r "$copy"' EXIT

add=() drop=()
while read -r module version _ folder; do
  add+=("-replace=$module@$version=$root/$folder")
  drop+=("-dropreplace=$module@$version")
done < <(grep '=>' go.work)

folders=$(go list -m -f '{{.Dir}}')
export GOWORK=off
for folder in $folders; do
  cd "$folder"
  cp go.mod go.sum "$copy"
  go mod edit "${add[@]}" "$copy/go.mod"
  go mod tidy -modfile="$copy/go.mod" "$@"
  go mod edit "${drop[@]}" "$copy/go.mod"
  cmp -s "$copy/go.mod" go.mod || cp "$copy/go.mod" .
  cmp -s "$copy/go.sum" go.sum || cp "$copy/go.sum" .
done
