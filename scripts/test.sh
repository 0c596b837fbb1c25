#!/usr/bin/env bash
# Runs one of three tiers of tests. CONTRIBUTING.md describes them.
#
#   scripts/test.sh         quick: the short tests, and the main job on RocketMQ, Redis, MariaDB and PostgreSQL. It
#                           needs only Go and bash, and reports an unavailable server as "not run".
#   scripts/test.sh full    also every other feature, with the race detector and a browser. It needs Debian, or Ubuntu
#                           with chromedriver. A missing server fails.
#   scripts/test.sh long    takes hours. Each of its parts takes at most an hour, and also runs alone:
#     long engine           the simulations with many seeds
#     long stores           the stores with large sizes and in every configuration
#     long chaos            consumers that are killed and paused while their stores fail
#     long transactions     the same with the inbox and the outbox
#     long kills            the samples and the recipes, and consumers on PostgreSQL, with many kills
#     long brokers          the listeners on RocketMQ and Kafka
#     long tool             dedupctl in every incident, and the test of pairs
#     long mysql            every test that depends on the SQL server, on MySQL 8.4
#     long clusters         the MySQL store on Galera, Group Replication and OceanBase, with kills of their nodes
#     long versions         other versions of the stores and the drivers; see matrix.sh
#     long rocketmq-4       the listener and dedupctl on RocketMQ 4.9
#     long proxy            the same through RocketMQ 5's proxy
#     long grpc             the gRPC listener, with restarts of the proxy and a broker
#     long grpc-local       the same with the proxy inside the broker, on RocketMQ 5.5 and 5.3
#     long stalls [SEED...] the quick tier, while its processes freeze at random moments; see stall/main.go
#
# Packages and flags of "go test" may follow the tier:
#
#   scripts/test.sh full -run TestContract
#   scripts/test.sh long ./test/listener -run Chaos
#
# The script lists each distribution package before it installs it, and stops the servers that it has started.
# To keep servers between runs, start them first with "scripts/services.sh up". The output of "go test -json" is in
# bin/*-results.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

usage() {
  sed -n '2,/^set /{/^#/s/^# \{0,1\}//p;}' scripts/test.sh >&2
  exit 2
}

# shellcheck source=scripts/tiers/long.sh
. scripts/tiers/long.sh

tier=quick
part=''
patterns=''
case ${1:-} in
  quick | full | long) tier=$1; shift ;;
esac
if [[ $tier == long && " $long_parts " == *" ${1:-all} "* ]]; then
  part=$1
  shift
  [[ $# == 0 || $part == stalls ]] || usage
fi
case "$part ${1:-}" in
  *' -h' | *' -help' | *' --help' | ' '[!.-]*) usage ;;
esac
filter=$* # It is empty if the whole tier runs.
[ "$part" != stalls ] || filter=''
while [[ ${1:-} == .* ]]; do
  patterns+=" $1"
  shift
done

# The tier decides which tests run. Only the quick tier uses the user's own servers.
for variable in ${!DEDUP_TEST_*}; do
  case "$tier ${variable#DEDUP_TEST_}" in
    *' SEED' | *' KVROCKS' | 'quick REDIS' | 'quick MARIADB' | 'quick POSTGRES' | 'quick NAMESRV') ;;
    *) unset "$variable" ;;
  esac
done
[ "$tier" != long ] || export DEDUP_TEST_LONG=1
if [ "$tier $part$filter" = 'long ' ]; then
  all_long_parts
  exit
fi
# shellcheck disable=SC2046 # one word for each entry
[ -z "$(entries_of_part "$part")" ] || exec scripts/matrix.sh $(entries_of_part "$part")

results=bin/${part:-test}-results
# shellcheck source=scripts/phases.sh
. scripts/phases.sh
# shellcheck source=scripts/tiers/quick.sh
. scripts/tiers/quick.sh
# shellcheck source=scripts/tiers/full.sh
. scripts/tiers/full.sh

# The recipes have their own workspace, and no tests in the quick tier.
selected_packages=''
selected_recipes=''
for pattern in ${patterns:-work ./sample/recipes/...}; do
  case $pattern in
    ./sample/recipes*) selected_recipes+=" .${pattern#./sample/recipes}" ;;
    *) selected_packages+=$(go list -find "$pattern")$'\n' ;;
  esac
done

# packages INCLUDE [EXCLUDE] prints the selected packages whose paths match INCLUDE but not EXCLUDE.
packages() { grep -E "$1" <<<"$selected_packages" | grep -vE "${2:-^$}" || true; }

# test_packages PACKAGES FLAG... tests a list of packages, which may be empty.
# shellcheck disable=SC2086 # one word for each package
test_packages() { [ -z "$1" ] || go_test $1 "${@:2}"; }

# compile PACKAGES FLAG... fills the build cache, so that no test competes with the compiler.
# It ignores errors, because go test reports them.
# shellcheck disable=SC2086 # one word for each package
compile() { GOGC=400 go list -export -deps -test "${@:2}" $1 >/dev/null 2>&1 || true; }

compile_workspace() {
  scripts/tool.sh gotestsum --version >/dev/null || return 1
  compile "$selected_packages"
}

# while_compiling COMPILE FETCH runs two functions concurrently. The second stays in the foreground, where sudo can ask
# for a password.
while_compiling() {
  start_job "$1"
  "$2" || { kill_job; return 1; }
  await_job
}

# phase NAME FUNCTION FLAG... runs and times a function that prints the output of go_test.
phase() { timed "$1" run_job summarized "$@"; }
summarized() { "${@:2}" | summarize --jsonfile "$results/$1.json"; }

# stop_after_failure NAME ends the script if that phase has failed.
stop_after_failure() { ! grep -q "^FAIL *$1" "$verdicts" || { report; exit 1; }; }

case "$tier $part" in
  'quick ') quick_tier "$@" ;;
  'full ')
    [ -n "$filter" ] || quick_tier
    full_tier "$@"
    ;;
  'long stalls') quick_tier_with_stalls "$@" ;;
  'long ') long_forms "$@" ;;
  long*) long_forms_of_part ;;
esac
has_passed '' "$results"/*.json || record FAIL 'all phases' 'no test passed'
if [ "$tier" != quick ] && grep -qs '^not run' "$server_verdicts"; then
  record FAIL "$tier tier" 'every server must run'
fi
report
