#!/usr/bin/env bash
# Measures and prints the tables of test/dedupbench/RESULTS.md, which docs/benchmarks.md summarizes.
#
#   scripts/bench.sh [PART...]          print them
#   scripts/bench.sh -write [PART...]   and put them into the pages
#
# With no arguments it runs all parts, which takes about 50 minutes on two cores. The parts use the servers in the
# DEDUP_TEST_ variables, or else the ones from scripts/services.sh. Some start their own servers.
#
#   far-redis far-mariadb far-postgres        default settings and twice the goroutines, with the store 1 ms away
#   far-mysql                                 default settings, with MySQL 1 ms away; it needs micromamba
#   orderly                                   the orderly listener, with Redis 1 ms away
#   latency cpu                               the added latency and CPU time at a fixed rate
#   peak-redis                                a local Redis and a handler that does nothing
#   inbox-mariadb inbox-mysql inbox-postgres  the inbox, 1 ms and 5 ms from the database; MySQL needs micromamba
#   batch-tx                                  the same with one transaction for a batch
#   requests                                  txmsg.Requests against a transactional producer and INSERT-then-send
#   kafka                                     Kafka consumers
#   grpc                                      the gRPC listener against the SDK
#   layers                                    transactions with and without Redis in front
#   one-of-many                               one such consumer at a fixed rate, for the model "How many machines"
#   filters                                   transactions with no filter and with each of the three
#   full-mariadb full-redis                   an empty store and one with millions of records
#   comparison                                failures, round trips and sizes, against SETNX and a unique index
#   tool                                      the commands and pages of dedupctl after an incident
#
# DEDUP_BENCH_RUNS (5) is the number of runs of each consumer, and DEDUP_BENCH_SECONDS (2) the shortest time of a run.
# DEDUP_BENCH_PERCENT (100) scales the records of the full stores; below 5, MariaDB has too few expired records.
# DEDUP_BENCH_BEFORE is the absolute path of another dedupctl, which the part "tool" measures on the same data. Its
# time limit for each command or page is five times DEDUP_BENCH_SECONDS. DEDUP_BENCH_PERCENT scales its records, and
# must be at least 2.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

write=''
[ "${1:-}" != -write ] || { write=yes; shift; }
[ $# != 0 ] || set -- far-redis far-mariadb far-mysql far-postgres orderly latency cpu peak-redis inbox-mariadb \
  inbox-mysql inbox-postgres batch-tx requests kafka grpc layers one-of-many filters full-mariadb full-redis \
  comparison tool

mysql='mysql-8.4' grpc='grpc-5.5.0' # entries of scripts/matrix.sh
runs=${DEDUP_BENCH_RUNS:-5} seconds=${DEDUP_BENCH_SECONDS:-2} percent=${DEDUP_BENCH_PERCENT:-100}
tables=test/dedupbench/RESULTS.md

cpu=$(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)
machine="$(date -u +%F), $cpu, $(nproc) cores, $(go env GOVERSION)"

# publish prints the table on standard input. With -write it also replaces the text between the comments PART:begin and
# PART:end in RESULTS.md.
publish() {
  { cat; echo "$machine, $servers."; } >"$work/table"
  cat "$work/table"
  [ -n "$write" ] || return 0
  grep -q "<!-- $part:begin -->" $tables || { echo "bench: $tables has no block $part" >&2; return 1; }
  sed -i -e "/<!-- $part:begin -->/,/<!-- $part:end -->/{//!d}" -e "/<!-- $part:begin -->/r $work/table" $tables
}

# join_tables prints the tables on standard input as one, with the last line of text below it.
join_tables() { tr -s ' ' | awk '!/^\|/ { note = $0; next } !seen[$0]++ { print } END { print "\n" note }'; }

# shared starts the test servers unless the DEDUP_TEST_ variables are set, and sets servers.
shared() {
  if [ -z "${DEDUP_TEST_NAMESRV:-}" ]; then
    scripts/services.sh up redis rocketmq kafka mariadb
    eval "$(scripts/services.sh env strict)"
  fi
  servers="Redis $(redis-cli -u "redis://$DEDUP_TEST_REDIS" info server | grep -oP '^redis_version:\K[0-9.]+'), "
  servers+="MariaDB $(PATH=$PATH:/usr/sbin mariadbd --version | grep -oP '[0-9.]+(?=-MariaDB)')"
}

# distant ADDRESS prints an address at which that server is 1 ms away, until the part ends.
distant() {
  head -n 1 <(echo "$BASHPID" >>"$work/proxies"; exec "$work/dedupbench" proxy "$1" 1ms)
}

# clean_up stops the proxies and the servers that a part has started for itself.
clean_up() {
  [ ! -e "$work/proxies" ] || xargs kill <"$work/proxies" || true # Ctrl-C may have stopped them already.
  rm -f "$work/proxies"
  [ ! -e "$work/grpc-started" ] || DEDUP_SERVICES_ENTRY=$grpc scripts/services.sh down
  rm -f "$work/grpc-started"
  scripts/services.sh alone
}

# start NAME SERVER OPTION... starts a server for this part alone, and sets address and servers.
start() {
  local started
  case $2 in
    postgres) ;; # It is fetched when it starts.
    mysql) scripts/services.sh fetch ;;
    *) scripts/services.sh fetch "$2" ;;
  esac
  started=$(scripts/services.sh alone "${@:2}")
  address=${started% *} servers="$1 ${started#* }"
}

# consume FLAGS [LOAD...] runs dedupbench with the flags, once for each load with more flags, and publishes one table.
consume() {
  local common=$1 load flags
  shift
  for load in "${@:-}"; do
    read -r -a flags <<<"$common $load"
    echo "bench: ${flags[*]}" >&2
    "$work/dedupbench" consume -reps "$runs" -time "${seconds}s" -contenders hand,ours "${flags[@]}"
  done | join_tables >"$work/rows"
  publish <"$work/rows"
}

far='-distance 1ms -work 5ms'
inbox='-distance 1ms -tx'
with_plain='-contenders hand,ours,plain'
twice='-callbacks 40'
layers='-tx -dup 90'
binary_log=(--log-bin=binlog --sync-binlog=1) # The manual requires it for transaction handlers.

# with_binary_log starts a MariaDB for transactions alongside the shared servers, and sets the flags in "database".
with_binary_log() {
  shared
  local both="$servers with the binary log"
  start MariaDB mariadb "${binary_log[@]}"
  servers=$both database="-store mysql -mysql $address"
}

part_far-redis() { shared; consume "$far" "$with_plain" "$twice"; }
part_far-mariadb() { shared; consume "$far -store mysql" "$with_plain" "$twice"; }
part_orderly() { shared; consume '-distance 1ms -work 1ms -orderly -contenders hand,ours,intercepted'; }
part_latency() { shared; consume '-distance 1ms -work 1ms -rate 500'; }
part_cpu() { shared; consume "-callbacks 64 -work 1ms -rate 5000 -turn 200ms -time $((seconds + 1))s $with_plain"; }
part_peak-redis() { shared; consume '' '-callbacks 1 -messages 40000' '-batch 32 -messages 200000'; }

part_far-mysql() {
  shared
  DEDUP_SERVICES_ENTRY=$mysql start MySQL mysql
  consume "$far -store mysql -mysql $address $with_plain"
}

part_far-postgres() {
  shared
  start PostgreSQL postgres
  consume "$far -store postgres -postgres $address $with_plain"
}

part_inbox-mariadb() {
  with_binary_log
  consume "$inbox $database" "$with_plain" '-distance 5ms'
}

part_inbox-mysql() {
  shared
  DEDUP_SERVICES_ENTRY=$mysql start MySQL mysql
  consume "$inbox -store mysql -mysql $address" "$with_plain" '-distance 5ms'
}

part_inbox-postgres() {
  shared
  start PostgreSQL postgres
  consume "$inbox -store postgres -postgres $address" "-pgxpool $with_plain" '-pgxpool -distance 5ms' ''
}

part_batch-tx() {
  with_binary_log
  consume "$inbox $database -batch 32 -messages 150000 -contenders hand,batch-tx,ours"
}

part_requests() {
  with_binary_log
  DEDUP_TEST_MARIADB=$(distant "$address") go test -run '^$' -bench '^BenchmarkRequests$' -benchtime 1x \
    ./test/rocketmq -runs "$runs" -run-time "${seconds}s" | tee "$work/requests" >&2
  servers=${servers#*, }
  sed -n '/^|/,/^Median/p' "$work/requests" | publish
}

part_layers() {
  with_binary_log
  consume "$layers $database -time 0 -messages $((10000 * seconds)) -contenders ours,layered"
}

# With the default time, a run outlasts the longest interval of a consumer's background work, which is 15 seconds.
part_one-of-many() {
  with_binary_log
  consume "$layers $database -rate 2500 -time 0 -messages $((20000 * seconds))" \
    "-reps $((runs < 3 ? runs : 3)) -contenders layered"
}

part_comparison() {
  shared
  go test -count=1 -run '^TestComparison' ./test/dedupbench ${write:+-update}
}

part_tool() {
  shared
  go build -o "$work/linked" ./cmd/dedupctl
  # A file that the linker has just written shows about 10 MB more resident memory than its copy, so both are copied.
  cp "$work/linked" "$work/dedupctl"
  local before=${DEDUP_BENCH_BEFORE:+$work/before}
  [ -z "$before" ] || cp "$DEDUP_BENCH_BEFORE" "$before"
  "$work/dedupbench" tool -dedupctl "$work/dedupctl" -before "$before" -timeout "$((5 * seconds))s" \
    -records $((200 * percent)) >"$work/rows"
  publish <"$work/rows"
}

part_kafka() {
  shared
  go test -C sample/recipes ./clients -run '^$' -bench AgainstSETNX -benchtime 1x -timeout 1h \
    -far-redis "$(distant "$DEDUP_TEST_REDIS")" -runs "$runs" -run-time "${seconds}s" | tee "$work/kafka" >&2
  servers=${servers%,*}
  grep -E '^(\||Median)' "$work/kafka" | join_tables | publish
}

part_grpc() {
  local exports
  shared
  [ -z "$(DEDUP_SERVICES_ENTRY=$grpc scripts/services.sh stopped)" ] || : >"$work/grpc-started"
  DEDUP_SERVICES_ENTRY=$grpc scripts/services.sh up
  exports=$(DEDUP_SERVICES_ENTRY=$grpc scripts/services.sh env strict)
  (
    eval "$exports"
    go test -C test/grpc ./bench -v -vet=off -count=1 -timeout 1h \
      -far-redis "$(distant "$DEDUP_TEST_REDIS")" -runs "$runs" -run-time "${seconds}s"
  ) | tee "$work/grpc" >&2
  servers="${servers%,*}, RocketMQ ${grpc#*-}"
  grep -E '^(\||Median)' "$work/grpc" | join_tables | publish
}

part_filters() {
  shared # The benchmark starts its own servers, from the same programs.
  go test -run '^$' -bench '^BenchmarkFilters$' -benchtime 1x ./test/layered \
    -rounds "$runs" -time "${seconds}s" -records $((5000 * percent)) | tee "$work/filters" >&2
  sed -n '/^|/,/^Median/p' "$work/filters" | publish
}

# full_store FLAG... adds the table of one "dedupbench full" to those of the part.
full_store() {
  "$work/dedupbench" full -keep -reps "$runs" -time "$((500 * seconds))ms" "$@" | tee -a "$work/$part" >&2
}

# full_table KEYS RECORDS prefills with a large buffer pool and without fsync, and restarts MariaDB to measure.
full_table() {
  local durable=(--innodb-buffer-pool-size=32M --innodb-flush-method=O_DIRECT --innodb-purge-rseg-truncate-frequency=1
    "${binary_log[@]}")
  clean_up
  start MariaDB mariadb --innodb-buffer-pool-size=1G --innodb-flush-log-at-trx-commit=0 --skip-log-bin \
    --skip-innodb-doublewrite --innodb-log-file-size=2G
  full_store -store mysql -mysql "$address" -keys "$1" -prefill "$2" \
    -after-prefill "scripts/services.sh alone mariadb ${durable[*]}"
}

part_full-mariadb() {
  full_table rising $((20000 * percent))
  full_table uuid $((10000 * percent))
  join_tables <"$work/$part" | publish
}

part_full-redis() {
  start Redis redis --maxmemory 0 --auto-aof-rewrite-percentage 0
  full_store -redis "$address" -prefill $((20000 * percent)) -contenders ours,compact-full,ours-full
  join_tables <"$work/$part" | publish
}

for part in "$@"; do
  declare -F "part_$part" >/dev/null || { sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' scripts/bench.sh >&2; exit 2; }
done

work=$(mktemp -d)
trap 'clean_up; rm -rf "$work"' EXIT
go build -o "$work/dedupbench" ./test/dedupbench
for part in "$@"; do
  clean_up
  start_time=$SECONDS
  "part_$part"
  echo "bench: $part took $((SECONDS - start_time)) s" >&2
done

# The charts, the figures in the manual and the README, and the model in RESULTS.md are computed from the tables.
[ -z "$write" ] || go test -count=1 -run '^TestSummary' ./test/dedupbench -update
[ -z "$write" ] || go test -count=1 -run '^TestEveryFactor' ./test/dedupbench
