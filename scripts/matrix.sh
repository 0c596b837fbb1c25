#!/usr/bin/env bash
# Runs the version matrix: the tests that depend on a server or a driver, with other versions than test.sh uses.
# An entry that cannot be downloaded is "not run", and the others go on. Any other error is a failure. The last
# lines have the verdict of each entry, and bin/matrix-results has the output of "go test -json".
#
#   scripts/matrix.sh                         all entries; those of MySQL, Redis and Valkey need micromamba
#   scripts/matrix.sh mysql-8.0 redis-7.4     only these entries, which may name any version
#   scripts/matrix.sh postgres-18             an entry that runs only if you name it; it needs micromamba, too
#   scripts/matrix.sh -write                  the same, and write docs/versions.md; use it after test.sh has passed
#   DEDUP_MATRIX_STRICT=1 scripts/matrix.sh   "not run" is a failure, too
#
# The variables at the top of test.sh apply here as well. To pass your own flags to "go test", run it yourself:
#   export DEDUP_SERVICES_ENTRY=rocketmq-4.9.5
#   scripts/services.sh up && eval "$(scripts/services.sh env strict)"
#   go test ./listener/internal/rocketmqtest -everywhere
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if [[ ${1:-} = -* && $* != -write ]]; then
  sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' scripts/matrix.sh >&2
  exit 2
fi

# The two lists run at the same time. The tests of the first keep the processor busy; those of the second mostly wait.
busy_entries=(mysql-5.7 mysql-9.6 lowest-drivers mysql-8.4)
waiting_entries=(rocketmq-4.9.5 proxy-5.5.0 redis-8.8 valkey-9.1)
main_mysql='mysql-8.4' # Only this version also runs the tests outside package mysqlstore, which take minutes.

readonly unavailable=69 # the exit code of a download that has failed, as in services.sh
results=bin/matrix-results
# shellcheck source=scripts/phases.sh
. scripts/phases.sh

# services COMMAND runs services.sh for the servers of the current entry.
services() { DEDUP_SERVICES_ENTRY=$entry scripts/services.sh "$@"; }

# fetch_lowest_drivers downloads the very versions that our go.mod files require. The workspace selects newer ones.
fetch_lowest_drivers() {
  local files
  files=$(go list -m -f '{{.GoMod}}') || return 1
  xargs -d '\n' grep -hoE '[^[:space:]]+ v[0-9][^ ]*' <<<"$files" | grep -v /rocketmq-dedup/ | tr ' ' @ | sort -u |
    xargs go -C / mod download || return $unavailable # Outside a module, this changes no go.sum.
}

fetch() { if [ "$entry" = lowest-drivers ]; then fetch_lowest_drivers; else services fetch; fi; }

# test_lowest_pgx uses a workspace without dedupctl and the samples, which select the newest pgx.
test_lowest_pgx() (
  export GOWORK=$PWD/$results/go.work
  sed -E '\#^\s+\./(cmd|config|listener|metrics|sample)#d; s#(\s)\.#\1../../.#' go.work >"$GOWORK"
  go_test -parallel 4 -run 'PGX|^TestContract$/^pgx' ./store/pgstore/internal/e2e
)

# With GOWORK=off the root module has the versions of its own go.mod. The tests in scripts/install use them, too.
test_lowest_drivers() {
  local code=0
  GOWORK=off go_test -parallel 4 -run '^TestContract(With(ADefault|Compact).*)?$' ./store/{redis,mysql,sqlite}store ||
    code=1
  GOWORK=off go_test ./config ./dedup/key ./store/filter/redisfilter || code=1
  test_lowest_pgx || code=1
  go_test -run 'TestAnOldService|TestEveryModuleInstalls' ./scripts/install || code=1
  return $code
}

# Outside package mysqlstore, test_mysql runs the tests of each file that asks package testserver for the SQL server
# under test. Tests that get the server from a helper in another file are selected by their names.
test_mysql() {
  local files folders names code=0
  go_test -parallel 8 ./store/mysqlstore || code=1
  [ "$entry" = $main_mysql ] || return $code
  mapfile -t files < <(grep -rlE 'testserver\.(On|Shared)?SQL\(' --include='*_test.go' --exclude-dir=mysqlstore ./*)
  mapfile -t folders < <(dirname "${files[@]}" | sort -u)
  names=$(grep -hoP '^func \KTest\w+' "${files[@]}" | paste -s -d '|')
  go_test -parallel 4 -run "^($names|TestMySQL.*)\$" "${folders[@]}" || code=1
  go_test -run 'ChaosOverMySQL|UnderChaos|LongOutage/MySQL' ./listener/internal/e2e || code=1
  return $code
}

# test_rocketmq runs the listener's scenarios, and then the tests of dedupctl that call onEveryBroker.
test_rocketmq() {
  local names code=0
  go_test ./listener/internal/rocketmqtest || code=1
  names=$(awk -F '[ (]' '/^func /{name=$2} /\tonEveryBroker\(/{print name}' cmd/dedupctl/*_test.go | paste -s -d '|')
  go_test -run "^($names)\$" ./cmd/dedupctl || code=1
  return $code
}

# run_tests PREFIX COMMAND... runs the tests of the current entry. It fails unless a test whose name begins with the
# pattern PREFIX has passed, which shows that the tests have found the entry's server.
run_tests() {
  "${@:2}" | summarize --jsonfile "$results/$entry.json" || return 1
  has_passed "$1" "$results/$entry.json" || { echo "matrix: no test $1 has passed" >&2; return 1; }
}

# test_entry starts the servers of the current entry, runs its tests and stops those servers again.
test_entry() (
  case $entry in
    mysql-* | lowest-drivers | rocketmq-4.* | proxy-*) use_servers || return 1 ;; # These need the usual servers, too.
  esac
  if [ "$entry" != lowest-drivers ]; then
    trap 'services down' EXIT
    DEDUP_SERVICES_ENTRY=$entry use_servers || return 1
    services versions >"$results/$entry.version" || return 1
  fi
  case $entry in
    lowest-drivers) run_tests TestAnOldService test_lowest_drivers ;;
    mysql-*) run_tests TestContract/MySQL test_mysql ;;
    postgres-*) run_tests TestContract go_test -parallel 4 ./store/pgstore/internal/e2e ;;
    redis-* | valkey-*) run_tests TestContract go_test -parallel 4 ./store/redisstore ;;
    rocketmq-4.*) run_tests TestScenarios/4.9 test_rocketmq ;;
    proxy-*) run_tests TestScenarios/proxy test_rocketmq ;;
    rocketmq-*) run_tests TestScenarios/5 go_test ./listener/internal/rocketmqtest ;;
  esac
)

run_entries() {
  local entry log code
  for entry in "$@"; do
    code=0
    log=$(fetch 2>&1) || code=$?
    [ -z "$log" ] || echo "$log"
    case $code in
      0) timed "$entry" test_entry ;;
      "$unavailable") record 'not run' "$entry" "${log##*$'\n'}" ;;
      *) record FAIL "$entry" "${log##*$'\n'}" ;;
    esac
  done
}

run_busy_entries() { run_entries "${busy_entries[@]}"; }
run_waiting_entries() { run_entries "${waiting_entries[@]}"; }

# table_rows prints a row for each server of test.sh, and for each entry with a server that has run.
# shellcheck disable=SC2016 # the backquotes are Markdown
table_rows() {
  local file
  scripts/services.sh versions | sed 's/.*/| & | `scripts\/test.sh` |/'
  for file in "$results"/*.version; do
    printf '| %s | `scripts/matrix.sh %s` |\n' "$(<"$file")" "$(basename "$file" .version)"
  done
}

# write_table PAGE HEAD replaces the text between the comments versions:begin and versions:end in the page.
write_table() {
  { printf '%s\n|---|---|\n' "$2"; table_rows; } >"$results/table"
  sed -i -e '/<!-- versions:begin -->/,/<!-- versions:end -->/{//!d}' \
    -e "/<!-- versions:begin -->/r $results/table" "$1"
}

[ -z "${DEDUP_TEST_DOWN:-}" ] || trap 'scripts/services.sh down 2>/dev/null' EXIT
case $* in
  '' | -write)
    scripts/test.sh install
    scripts/tool.sh gotestsum --version # installs it before two entries need it at once
    side_by_side run_busy_entries run_waiting_entries
    ;;
  *) run_entries "$@" ;;
esac
if [ -n "${DEDUP_MATRIX_STRICT:-}" ] && grep -q '^not run' "$verdicts"; then
  record FAIL DEDUP_MATRIX_STRICT 'every entry must run'
fi
report
if [ "$*" = -write ]; then
  write_table docs/versions.md '| server | command |'
  write_table docs/versions.zh.md '| 服务端 | 命令 |'
fi
