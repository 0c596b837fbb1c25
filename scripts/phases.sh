# shellcheck shell=bash disable=SC2154 # the script that reads this file sets "results"
# What test.sh and matrix.sh share: how they run go test, and how they time and report their phases.
# Each phase leaves its verdict and the output of "go test -json" in the folder $results.

export DEDUP_TEST_CHAOS=${DEDUP_TEST_CHAOS:-45s} DEDUP_TEST_CHAOS_MYSQL=${DEDUP_TEST_CHAOS_MYSQL:-45s}
export DEDUP_TEST_CHAOS_TX=${DEDUP_TEST_CHAOS_TX:-45s} DEDUP_TEST_CHAOS_CHAIN=${DEDUP_TEST_CHAOS_CHAIN:-45s}
export DEDUP_TEST_CHAOS_COMPACT=${DEDUP_TEST_CHAOS_COMPACT:-60s} DEDUP_TEST_OUTAGE=${DEDUP_TEST_OUTAGE:-20s}

# Each of these variables points the tests at a server of the version matrix. Only the entry for it may set it.
unset DEDUP_TEST_MYSQL DEDUP_TEST_ROCKETMQ4 DEDUP_TEST_ROCKETMQ5_PROXY DEDUP_SERVICES_ENTRY

rm -rf "$results"
mkdir -p "$results"
verdicts=$results/verdicts

# go_test switches vet off. The linter runs it, and go test would analyze every dependency again.
go_test() { go test -json -vet=off -count=1 -timeout 20m "$@"; }

# summarize FLAG... turns the output of go_test into a line for each package, the failures and a total.
summarize() { scripts/tool.sh gotestsum --format-hide-empty-pkg --hide-summary skipped "$@" --raw-command -- cat; }

# use_servers starts the servers that are not running, and exports their addresses. If a server does not start,
# the reason goes into the table of verdicts, because a long log is often cut at the top.
use_servers() {
  local exports log=$results/services-$BASHPID.log
  if ! scripts/services.sh up 2>&1 | tee "$log" >&2; then
    tail -n 30 "$log" | sed 's/^/    /' >>"$verdicts"
    return 1
  fi
  exports=$(scripts/services.sh env strict) || return 1
  eval "$exports"
}

# record VERDICT NAME DETAIL adds a line to the table that "report" prints.
record() { printf '%-7s  %-24s %s\n' "$@" >>"$verdicts"; }

# timed NAME COMMAND... runs a command and records how long it took and whether it failed. As in any condition,
# "set -e" has no effect inside the command.
timed() {
  local began=$SECONDS verdict=ok
  echo "== $1"
  "${@:2}" || verdict=FAIL
  record $verdict "$1" "$((SECONDS - began)) s"
}

# side_by_side FIRST SECOND ARGUMENT... runs two functions at the same time and fails if either fails. The output
# of the second follows that of the first. It uses a pipeline, because a background job would ignore Ctrl-C.
side_by_side() {
  local output code=0
  output=$(mktemp)
  { "$2" "${@:3}" >"$output"; } | "$1" "${@:3}" || code=1
  cat "$output"
  rm "$output"
  return $code
}

# has_passed PREFIX FILE... reports whether a test whose name begins with the pattern PREFIX has passed.
has_passed() { grep -qE "\"Action\":\"pass\".*\"Test\":\"$1" "${@:2}"; }

# report prints the measurements that tests have logged after "figure: ", the failures, the total of all tests and
# the verdict of each phase. It fails if a phase has failed. The failures are repeated here because a long log is
# often cut at the top.
report() {
  local files=("$results"/*.json)
  if [ -e "${files[0]}" ]; then
    echo '== figures'
    sed -nE 's/.*"Test":"([^"]*)".*figure: (.*)\\n"\}$/\1: \2/p' "${files[@]}"
    cat "${files[@]}" | summarize --format none
  fi
  echo "== $SECONDS s in all"
  cat "$verdicts"
  ! grep -q ^FAIL "$verdicts"
}
