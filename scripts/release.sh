#!/usr/bin/env bash
# Releases all modules with one version, except the recipes and those below test/. RELEASING.md has the steps.
#
#   scripts/release.sh prepare VERSION   writes the version into each go.work and wherever a go.mod requires our
#                                        modules; the first time, it also switches the pages to "go get"
#   scripts/release.sh tag VERSION       checks the commit, and pushes the tags of all modules to origin: all or none
#
# A published tag must never move, because the Go checksum database remembers it. "tag" therefore fails if a tag
# exists on another commit. You can repeat it on the same commit.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

fail() {
  echo "release: $*" >&2
  exit 1
}

# with_version FILE prints a go.mod or go.work with the new version of our modules.
with_version() {
  sed -E "s#(${root//./\\.}(/[^ ]+)?) v[0-9][^ ]*#\\1 $version#" "$1"
}

prepare() {
  local file text
  for file in "${files[@]}"; do
    text=$(with_version "$file")
    printf '%s\n' "$text" >"$file"
  done
  [ -e $first_release ] || return 0
  git apply $first_release || fail "$first_release does not fit the pages any more: update it"
  rm $first_release
}

check() {
  local file
  [ -z "$(git status --porcelain)" ] || fail 'the working tree has uncommitted changes: commit them first'
  for file in "${files[@]}"; do
    [ "$(with_version "$file")" = "$(cat "$file")" ] ||
      fail "$file refers to a different version: run scripts/release.sh prepare $version"
  done
  ! git grep -n 'There is no release yet' -- '*.md' >&2 ||
    fail "these pages say that there is no release: run scripts/release.sh prepare $version, or correct them"
  [[ $version == *-* ]] || grep -qE "^## ${number//./\\.} \([0-9]{4}-[0-9]{2}-[0-9]{2}\)$" CHANGELOG.md ||
    fail "CHANGELOG.md is missing the heading '## $number ($(date +%F))'"
  git fetch --quiet origin main
  git merge-base --is-ancestor HEAD FETCH_HEAD || fail 'this commit is not on origin/main: merge it first'
}

tag() {
  local prefix refs=()
  check
  for prefix in "${prefixes[@]}"; do refs+=("HEAD:refs/tags/$prefix$version"); done
  git push --atomic origin "${refs[@]}" || fail "no tag was pushed; if $version exists, choose the next version"
  git fetch --quiet --tags origin
}

[[ $# = 2 && $1 =~ ^(prepare|tag)$ ]] || fail 'usage: scripts/release.sh prepare|tag VERSION'
version=$2 number=${2#v}
# From v2 on, the module paths would have to end in the major version.
[[ $version =~ ^v[01](\.(0|[1-9][0-9]*)){2}(-(alpha|beta|rc)\.[1-9][0-9]*)?$ ]] ||
  fail "'$version' is not a valid v0 or v1 version, such as v0.1.0 or v0.2.0-rc.1"

first_release=scripts/first-release.patch
root=$(sed -n 's/^module //p' go.mod)
modules=$(GOWORK=$PWD/go.work go list -m)
prefixes=() files=(go.work)
for folder in $(<scripts/workspaces.txt); do
  modules+=" $root/$folder"
  files+=("$folder/go.work")
done
for module in $modules; do
  prefix=$module/
  prefix=${prefix#"$root/"}
  [[ $prefix == test/* || $prefix == sample/recipes/ ]] || prefixes+=("$prefix")
  files+=("${prefix}go.mod")
done

case $1 in
  prepare) prepare ;;
  tag) tag ;;
esac
