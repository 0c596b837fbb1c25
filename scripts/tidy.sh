#!/usr/bin/env bash
# Runs "go mod tidy" in every module. With -diff it changes nothing, and fails if a module is not tidy.
#
# Tidy ignores go.work and would look for our own modules on the network. So this script runs it on a copy of
# go.mod that has the replace lines of its go.work, and removes those lines again.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
root=$PWD
copy=$(mktemp -d)
trap 'rm -r "$copy"' EXIT

flags=("$@")

# tidy WORKSPACE FOLDER tidies the module in FOLDER with the replace lines of WORKSPACE/go.work.
tidy() {
  local module version target add=(-fmt) drop=(-fmt)
  while read -r module version _ target; do
    add+=("-replace=$module@$version=$(cd "$1/$target" && pwd)")
    drop+=("-dropreplace=$module@$version")
  done < <(sed -n 's/^replace //; /=>/p' "$1/go.work")
  cd "$2"
  cp go.mod go.sum "$copy"
  go mod edit "${add[@]}" "$copy/go.mod"
  go mod tidy -modfile="$copy/go.mod" ${flags[@]+"${flags[@]}"} || { echo "tidy: failed in $2" >&2; exit 1; }
  [[ " ${flags[*]:-} " != *' -diff '* ]] || return 0
  go mod edit "${drop[@]}" "$copy/go.mod"
  cp "$copy/go.mod" "$copy/go.sum" .
}

folders=$(go list -m -f '{{.Dir}}')
export GOWORK=off
while read -r folder; do tidy "$root" "$folder"; done <<<"$folders"
for folder in $(<"$root/scripts/workspaces.txt"); do tidy "$root/$folder" "$root/$folder"; done
