#!/usr/bin/env bash
# Runs the version matrix: the tests that depend on a server or a driver, with versions other than those in test.sh.
# The entry grpc-5.5.0 has the tests of the gRPC listener, which need RocketMQ's proxy and its SDK.
# The entries grpc-local-5.5.0 and grpc-local-5.3.3 run them with the proxy inside a single broker (local mode).
# The entries galera-4, group-replication-8.4 and oceanbase-1.4.0 run test/clusters, one engine at a time.
# An entry that cannot be downloaded or isolated is "not run", and the others continue. Any other error is a failure.
# The last lines show each entry's verdict, and bin/matrix-results holds the output of "go test -json".
#
#   scripts/matrix.sh                         all entries; those of the stores need micromamba
#   scripts/matrix.sh mysql-8.0 redis-7.4     only these entries, which may name any version
#   scripts/matrix.sh -write                  all entries, and update docs/deploy.md; first run "test.sh full"
#   DEDUP_MATRIX_STRICT=1 scripts/matrix.sh   "not run" is a failure, too
#
# The long tier of test.sh runs every entry with the long forms of the tests; tiers/long.sh says in which part.
# To pass your own flags to "go test", run it yourself:
#   export DEDUP_SERVICES_ENTRY=rocketmq-4.9.5
#   scripts/services.sh up && eval "$(scripts/services.sh env strict)"
#   go test ./test/rocketmq -v
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if [[ ${1:-} = -* && $* != -write ]]; then
  sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' scripts/matrix.sh >&2
  exit 2
fi

entries=(mysql-5.7 mysql-9.6 install mysql-8.4 rocketmq-4.9.5 proxy-5.5.0 redis-8.8 valkey-9.1 postgres-18
  redis-7.2.4 grpc-5.5.0 grpc-local-5.5.0 grpc-local-5.3.3 galera-4 group-replication-8.4 oceanbase-1.4.0 mariadb-11.8)
[[ $* == '' || $* == -write ]] || entries=("$@")
main_mysql='mysql-8.4' # In the long tier, this version also runs the tests outside package mysqlstore.

results=bin/matrix-results
# shellcheck source=scripts/phases.sh
. scripts/phases.sh

fetch() { [ "$entry" = install ] || DEDUP_SERVICES_ENTRY=$entry services fetch; }

# usual_servers prints the servers of test.sh that the current entry needs besides its own.
usual_servers() {
  local stores='redis redis-cluster redis-sentinel mariadb postgres pgbouncer'
  case $entry in
    mysql-*) if runs_everything_on_mysql; then echo "$stores rocketmq kafka"; else echo mariadb; fi ;;
    postgres-*) echo redis ;;
    galera-* | group-* | oceanbase-*) echo rocketmq ;;
    install) echo redis rocketmq ;;
    rocketmq-* | proxy-* | grpc-*) echo redis mariadb postgres prometheus ;;
  esac
}

runs_everything_on_mysql() { [ "$entry" = $main_mysql ] && [ "${DEDUP_TEST_LONG:-}" = 1 ]; }

# Outside package mysqlstore, test_mysql runs the tests of each file that asks package testserver for the SQL server
# under test. Tests that get the server from a helper in another file are selected by their names.
test_mysql() {
  local files folders names code=0
  # These long tests share a file with tests on MySQL, but do not use it. The part "tool" runs them.
  local on_other_stores='AmongManyMessages|InEveryState/(Redis|PostgreSQL|SQLite)'
  go_test -parallel 8 ./store/mysqlstore || code=1
  runs_everything_on_mysql || return $code
  mapfile -t files < <(grep -rlE 'testserver\.(On|Shared)?SQL\(' --include='*_test.go' \
    --exclude-dir={mysqlstore,grpc} ./*)
  mapfile -t folders < <(dirname "${files[@]}" | sort -u)
  names=$(grep -hoP '^func \KTest\w+' "${files[@]}" | paste -s -d '|')
  go_test -parallel 4 -run "^($names|TestMySQL.*)\$" -skip "$on_other_stores" "${folders[@]}" || code=1
  go_test -run 'ChaosOverMySQL|UnderChaos|LongOutage/MySQL' ./test/listener || code=1
  return $code
}

# test_rocketmq runs the listener's scenarios, and then the tests of dedupctl that call onEveryBroker.
test_rocketmq() {
  local names code=0
  go_test ./test/rocketmq || code=1
  names=$(awk -F '[ (]' '/^func /{name=$2} /\tonEveryBroker\(/{print name}' test/dedupctl/*_test.go | paste -s -d '|')
  go_test -run "^($names)\$" ./test/dedupctl || code=1
  return $code
}

# test_grpc runs one package at a time, because the chaos test restarts the entry's servers. It leaves out the
# benchmark, which would compile the whole SDK.
# shellcheck disable=SC2046 # one word for each package
test_grpc() {
  local code=0
  (cd listener/grpclistener && go_test -p 1 ./...) || code=1
  (cd test/grpc && go_test -p 1 $(go list -find ./... | grep -v '/bench$')) || code=1
  return $code
}

# run_tests PREFIX COMMAND... runs the tests of the current entry. It fails unless a test whose name starts with the
# pattern PREFIX has passed, which shows that the tests have found the entry's server.
run_tests() {
  "${@:2}" | summarize --jsonfile "$results/$entry.json" || return 1
  has_passed "$1" "$results/$entry.json" || { echo "matrix: no test $1 has passed" >&2; return 1; }
}

# test_entry starts the servers of the current entry, runs its tests and stops those servers again.
# shellcheck disable=SC2046 # one word for each server
test_entry() (
  [ -z "$(usual_servers)" ] || { start_servers $(usual_servers) && export_servers strict $(usual_servers); } || return 1
  if [ "$entry" != install ]; then
    export DEDUP_SERVICES_ENTRY=$entry
    trap stop_servers EXIT
    start_servers && export_servers strict && services versions >"$results/$entry.version" || return 1
  fi
  case $entry in
    install) run_tests TestAnOldService go_test -run 'TestAnOldService|TestEveryModuleInstalls' ./test/install ;;
    mariadb-*) run_tests TestContract/MariaDB test_mysql ;;
    mysql-*) run_tests TestContract/MySQL test_mysql ;;
    postgres-*) run_tests TestContract go_test -parallel 4 ./test/postgres ;;
    galera-* | group-* | oceanbase-*) run_tests 'TestContract/[^"]*/contract' go_test ./test/clusters ;;
    redis-7.2.4) # After a failover, it omits the shard's slots from CLUSTER SHARDS (redis/redis#13414).
      run_tests TestContract go_test -parallel 4 -skip ScanMissesNothingInAFailoverOfACluster ./store/redisstore ;;
    redis-* | valkey-*) run_tests TestContract go_test -parallel 4 ./store/redisstore ;;
    rocketmq-4.*) run_tests TestScenarios/4.9 test_rocketmq ;;
    proxy-*) run_tests TestScenarios/proxy test_rocketmq ;;
    grpc-*) run_tests TestScenarios test_grpc ;;
    rocketmq-*) run_tests TestScenarios/5 go_test ./test/rocketmq ;;
  esac
)

# fetch_entries sorts the entries that can be downloaded into two lists, which will run at the same time. The tests of
# the first keep the processor busy; those of the second mostly wait. With three entries at once, two cores are so busy
# that a name server misses its timeouts.
fetch_entries() {
  local entry
  for entry in "${entries[@]}"; do
    fetch_or_record "$entry" '' fetch || continue
    # shellcheck disable=SC2046 # one word for each server
    [ -z "$(usual_servers)" ] || services fetch $(usual_servers) || true # The entry fails when it starts them.
    case $entry in
      mariadb-* | mysql-* | grpc-* | install | galera-* | group-* | oceanbase-*) busy_entries+=("$entry") ;;
      *) waiting_entries+=("$entry") ;;
    esac
  done
}

run_entries() {
  local entry
  for entry in "$@"; do timed "$entry" test_entry; done
}

run_busy_entries() { run_entries "${busy_entries[@]}"; }
run_waiting_entries() { run_entries "${waiting_entries[@]}"; }

# table_rows prints a row for each server of test.sh, and for each entry with a server that has run.
# shellcheck disable=SC2016 # the backquotes are Markdown
table_rows() {
  local file
  services versions | sed 's/.*/| & | `scripts\/test.sh full` |/'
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

busy_entries=()
waiting_entries=()
fetch_entries
[ ${#busy_entries[@]} = 0 ] || scripts/tool.sh gotestsum --version # installs it before two entries need it concurrently
run_job side_by_side run_busy_entries run_waiting_entries
if [ -n "${DEDUP_MATRIX_STRICT:-}" ] && grep -q '^not run' "$verdicts"; then
  record FAIL DEDUP_MATRIX_STRICT 'every entry must run'
fi
report
if [ "$*" = -write ]; then
  start_servers # to query their versions
  write_table docs/deploy.md '| server | command |'
  write_table docs/zh/deploy.md '| 服务端 | 命令 |'
fi
