# shellcheck shell=bash disable=SC2154 # the script that reads this file sets "results"
# Shared helpers for test.sh and matrix.sh, which run go test and servers, report phases, and clean up.
# Each phase leaves its verdict and the output of "go test -json" in the folder $results.
# This file must work with the bash 3.2 and the tools of macOS.

command -v go >/dev/null || { echo 'Go 1.27 or newer is not in PATH; see https://go.dev/doc/install' >&2; exit 1; }

# shellcheck source=scripts/compiler.sh
. scripts/compiler.sh

# Each of these variables points the tests at a server of the version matrix. Only the entry for it may set it.
unset DEDUP_TEST_MYSQL DEDUP_TEST_ROCKETMQ4 DEDUP_TEST_ROCKETMQ5_PROXY DEDUP_SERVICES_ENTRY
unset DEDUP_TEST_GALERA DEDUP_TEST_GROUP_REPLICATION DEDUP_TEST_OCEANBASE

# The drivers for PostgreSQL read variables such as PGOPTIONS, which are not meant for tests.
# shellcheck disable=SC2086 # one word for each variable
unset ${!PG*}

rm -rf "$results"
mkdir -p "$results"
verdicts=$results/verdicts
: >"$verdicts"

readonly unavailable=69 # the exit code of services.sh for a server that it cannot get
job=''                  # the process group that start_job has started

# go_test switches vet off. The linter runs it, and go test would analyze every dependency again.
go_test() {
  local limit=20m
  [ "${DEDUP_TEST_LONG:-}" != 1 ] || limit=45m
  go test -json -vet=off -count=1 -timeout $limit "$@"
}

# summarize FLAG... turns the output of go_test into a line for each package, the failures and a total.
summarize() { scripts/tool.sh gotestsum --format-hide-empty-pkg --hide-summary skipped "$@" --raw-command -- cat; }

# services COMMAND... runs services.sh. Java's optimizing compiler costs more than it saves in a short run.
services() {
  local options=${JDK_JAVA_OPTIONS:-}
  [ "${DEDUP_TEST_LONG:-}" = 1 ] || options+=' -XX:TieredStopAtLevel=1'
  JDK_JAVA_OPTIONS=$options scripts/services.sh "$@"
}

# start_servers [NAME...] starts the servers that are not running, and records them for stop_servers. If one does not
# start, the reason goes into the table of verdicts, because a long log is often truncated at the top.
start_servers() {
  local output
  services stopped "$@" >>"$temporary/started-${DEDUP_SERVICES_ENTRY:-}"
  output=$(services up "$@" 2>&1) && return
  tail -n 30 <<<"$output" | sed 's/^/    /' >>"$verdicts"
  return 1
}

# export_servers [strict] [NAME...] exports the addresses of servers.
export_servers() {
  local exports
  exports=$(services env "$@") || return 1
  eval "$exports"
}

# stop_servers [PATTERN] stops the servers that start_servers has started, or those of them whose names match. Servers
# that were running before this script started keep running.
# shellcheck disable=SC2120 # other files pass the pattern
stop_servers() {
  local names
  names=$(grep -sE "${1:-.}" "$temporary/started-${DEDUP_SERVICES_ENTRY:-}") || return 0
  [ -z "${DEDUP_SERVICES_ENTRY:-}" ] || names='' # The servers of an entry stop together.
  # shellcheck disable=SC2086 # one word for each server
  services down $names 2>/dev/null
}

# start_job COMMAND... runs a command in the background, in its own process group. The group also holds the servers
# that tests start, some of which ignore Ctrl-C.
start_job() {
  set -m
  (set +m; "$@") </dev/null &
  job=$!
  set +m
}

# await_job waits for the job, stops any processes that it left behind, and returns its exit code.
await_job() {
  local code=0
  wait "$job" || code=$?
  kill_job
  return $code
}

# kill_job interrupts the processes of the job, even frozen ones, and kills those that are left after three seconds.
kill_job() {
  local until=$((SECONDS + 3))
  [ -n "$job" ] || return 0
  if kill -INT -- "-$job"; then
    while kill -CONT -- "-$job" && [ $SECONDS -lt $until ]; do sleep 0.1; done
    kill -KILL -- "-$job" || true
  fi 2>/dev/null
  job=''
}

run_job() {
  start_job "$@"
  await_job
}

# clean_up stops all processes that this script started, and deletes their temporary files. Neither a second Ctrl-C
# nor a closed terminal interrupts it.
clean_up() {
  local file
  trap '' INT QUIT TERM HUP PIPE
  set +e
  kill_job
  for file in "$temporary"/started-*; do DEDUP_SERVICES_ENTRY=${file##*/started-} stop_servers; done
  rm -rf "$temporary"
}

temporary=$(mktemp -d)
export TMPDIR=$temporary
trap clean_up EXIT
trap 'echo "== interrupted; stopping the tests and their servers" >&2; exit 130' INT QUIT TERM HUP
trap 'exit 141' PIPE

# record VERDICT NAME DETAIL adds a line to the table that "report" prints.
record() { printf '%-7s  %-24s %s\n' "$@" >>"$verdicts"; }

# timed NAME COMMAND... runs a command and records how long it took and whether it failed. As in any condition,
# "set -e" has no effect inside the command.
timed() {
  local start_time=$SECONDS verdict=ok
  echo "== $1"
  "${@:2}" || verdict=FAIL
  record $verdict "$1" "$((SECONDS - start_time)) s"
}

# fetch_or_record NAME ADVICE COMMAND... runs a command that downloads a server. If the command fails, it records the
# server as "not run" or, if the download was not the cause, as failed.
fetch_or_record() {
  local code=0 reason log=$results/fetch-$1.log
  "${@:3}" 2>&1 | tee "$log" || code=$?
  reason=$(tail -n 1 "$log")
  case $code in
    0) ;;
    "$unavailable") record 'not run' "$1" "${reason#services: }$2" ;;
    *) record FAIL "$1" "${reason#services: }" ;;
  esac
  return $code
}

# side_by_side FIRST SECOND ARGUMENT... runs two functions concurrently and fails if either fails. The output
# of the second is printed after the first's. It uses a pipeline, because a background job would ignore Ctrl-C.
side_by_side() {
  local output code=0
  output=$(mktemp)
  { "$2" "${@:3}" >"$output"; } | "$1" "${@:3}" || code=1
  cat "$output"
  rm "$output"
  return $code
}

# has_passed PREFIX FILE... reports whether a test whose name starts with the pattern PREFIX has passed.
has_passed() { grep -qE "\"Action\":\"pass\".*\"Test\":\"$1" "${@:2}"; }

# print_figures prints the measurements that tests have logged after "figure: ".
print_figures() {
  echo '== figures'
  sed -nE 's/.*"Test":"([^"]*)".*figure: (.*)\\n"\}$/\1: \2/p' "$@"
}

# report prints the verdict of each phase, and fails if one has failed. After several phases of tests, it first prints
# their figures, failures and total, because a long log is often truncated at the top.
report() {
  local files=("$results"/*.json)
  if [ ${#files[@]} -gt 1 ]; then
    print_figures "${files[@]}"
    cat "${files[@]}" | summarize --format none
  fi
  echo "== $SECONDS s in total"
  cat "$verdicts"
  ! grep -q ^FAIL "$verdicts"
}
