#!/usr/bin/env bash
# Runs "go mod tidy" in every module. With -diff it changes nothing, and fails if a module is not tidy.
#
# Tidy ignores go.work and would look for our own modules on the network. So this script runs it on a copy of
# go.mod that has the replace lines of go.work, and removes those lines again.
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
while read -r folder; do
  cd "$folder"
  cp go.mod go.sum "$copy"
  go mod edit "${add[@]}" "$copy/go.mod"
  go mod tidy -modfile="$copy/go.mod" "$@" || { echo "tidy: failed in $folder" >&2; exit 1; }
  [[ " $* " != *' -diff '* ]] || continue
  go mod edit "${drop[@]}" "$copy/go.mod"
  cp "$copy/go.mod" "$copy/go.sum" .
done <<<"$folders"

# The recipes are outside go.work and have a replace line of their own.
go -C "$root/sample/recipes" mod tidy "$@"
