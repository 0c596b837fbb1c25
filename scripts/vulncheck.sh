#!/usr/bin/env bash
# Runs govulncheck on all modules, and fails if our code reaches a known vulnerability. Arguments go to govulncheck,
# for example -db for a copy of its database.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

flags=("$@")
code=0

# scan FOLDER PATTERN prints the findings, and sets code if there are any.
scan() {
  echo "== $1 $2"
  scripts/tool.sh govulncheck -C "$1" ${flags[@]+"${flags[@]}"} "$2" || code=1
}

# The workspace has the newest versions that one of its modules requires, as dedupctl is released.
scan . work
# Without it, the root module has the versions that a new consumer gets.
GOWORK=off scan . ./...
for folder in $(<scripts/workspaces.txt); do scan "$folder" ./...; done
exit $code
