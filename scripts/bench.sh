#!/usr/bin/env bash
# Measures and prints the tables of test/dedupbench/RESULTS.md, which docs/benchmarks.md summarizes.
#
#   scripts/bench.sh [PART...]          print them
#   scripts/bench.sh -write [PART...]   and put them into the pages
#
# These parts are the default, and take about 20 minutes together. They use the servers in the DEDUP_TEST_ variables,
# or else those of scripts/services.sh. The parts with PostgreSQL or MySQL start that server themselves.
#
#   far-redis far-mariadb far-postgres        default settings, with the store 1 ms away
#   orderly                                   the orderly listener, with Redis 1 ms away
#   goroutines                                more goroutines, against a consumer without deduplication
#   inbox-mariadb inbox-mysql inbox-postgres  the inbox against one by hand
#   batch-tx                                  the same with one transaction for a batch
#   latency cpu                               the added latency and CPU time at a fixed rate
#   peak-redis peak-mariadb                   a local store and a handler that does nothing
#   kafka                                     Kafka consumers
#   grpc                                      the gRPC listener against the SDK, on a proxy that it starts itself
#
# These parts run only if you name them:
#
#   comparison                   failures, round trips and sizes, against SETNX and a unique index
#   layers                       transactions with and without Redis in front
#   filters                      transactions with no filter and with each of the three, on a full table
#   transactions                 each mode of the sample
#   compact                      whole consumers with 5 million compact records
#   mariadb mysql                an empty table and one of 3 million rows, with a buffer pool of 32 MB
#   postgres                     an empty table and one of 2 million rows, with 32 MB of shared buffers
#   steady-postgres              16 minutes in which those 2 million rows are written, and replaced three times
#   redis redis8 valkey          an empty store and one of 5 million records, plain and compact
#   steady-mysql steady-redis    ten minutes with a retention of one minute
#   steady                       those two at the same time
#   full                         the parts from mariadb to steady; each starts and stops servers of its own
#
# The parts with MySQL, Redis 8 or Valkey need micromamba, as scripts/matrix.sh does.
#
# DEDUP_BENCH_RUNS (5) is the number of runs of each consumer, and DEDUP_BENCH_SECONDS (2) the shortest time of a run.
# DEDUP_BENCH_PERCENT (100) scales the records and the times of the parts of "full"; below 5, MySQL has too few expired
# records.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

write=''
[ "${1:-}" != -write ] || { write=yes; shift; }
[ "$*" != full ] || set -- mariadb mysql postgres steady-postgres redis redis8 valkey steady
[ $# != 0 ] || set -- far-redis far-mariadb far-postgres orderly goroutines inbox-mariadb inbox-mysql inbox-postgres \
  batch-tx latency cpu peak-redis peak-mariadb kafka grpc

mysql='mysql-9.6' grpc='grpc-5.5.0' # entries of scripts/matrix.sh
runs=${DEDUP_BENCH_RUNS:-5} seconds=${DEDUP_BENCH_SECONDS:-2} percent=${DEDUP_BENCH_PERCENT:-100}
tables=test/dedupbench/RESULTS.md

cpu=$(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)
machine="$(date -u +%F), $cpu, $(nproc) cores, $(go env GOVERSION)"

# publish MARK prints the table on standard input with thousands separators. With -write it also replaces the text
# between the comments MARK:begin and MARK:end in RESULTS.md.
publish() {
  { sed -E '/^\|/{:a;s/([ –][0-9]+)([0-9]{3})([ ,–])/\1,\2\3/;ta}'; echo "$machine, $servers."; } >"$work/table"
  cat "$work/table"
  [ -n "$write" ] || return 0
  grep -q "<!-- $1:begin -->" $tables || { echo "bench: $tables has no block $1" >&2; return 1; }
  sed -i -e "/<!-- $1:begin -->/,/<!-- $1:end -->/{//!d}" -e "/<!-- $1:begin -->/r $work/table" $tables
}

# join_tables prints the tables on standard input as one, with the last line of text below it.
join_tables() { tr -s ' ' | awk '!/^\|/ { note = $0; next } !seen[$0]++ { print } END { print "\n" note }'; }

# shared starts the test servers unless the DEDUP_TEST_ variables name some, and sets servers.
shared() {
  if [ -z "${DEDUP_TEST_NAMESRV:-}" ]; then
    scripts/services.sh up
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
  [ ! -e "$work/proxies" ] || xargs kill <"$work/proxies" || true # Ctrl-C has ended them already.
  rm -f "$work/proxies"
  [ ! -e "$work/grpc-started" ] || DEDUP_SERVICES_ENTRY=$grpc scripts/services.sh down
  rm -f "$work/grpc-started"
  scripts/services.sh alone
}

# consume FLAGS [LOAD...] runs dedupbench with the flags, once for each load with more flags. It publishes one
# table, whose mark is the name of the part.
consume() {
  local common=$1 load flags
  shift
  for load in "${@:-}"; do
    read -r -a flags <<<"$common $load"
    echo "bench: ${flags[*]}" >&2
    "$work/dedupbench" consume -reps "$runs" -time "${seconds}s" -contenders hand,ours,plain "${flags[@]}"
  done | join_tables >"$work/rows"
  publish "$part" <"$work/rows"
}

far='-distance 1ms -work 5ms'
inbox='-distance 1ms -tx -messages 30000'

part_far-redis() { shared; consume "$far"; }
part_far-mariadb() { shared; consume "$far -store mysql -contenders hand,ours,shared-pool,plain"; }
part_orderly() { shared; consume '-distance 1ms -work 1ms -orderly -contenders hand,ours,intercepted,plain'; }
part_goroutines() { shared; consume "$far -contenders plain,ours,ours@30,ours@40,ours@50"; }
part_inbox-mariadb() { shared; consume "$inbox -store mysql"; }
part_latency() { shared; consume '-distance 1ms -work 1ms -rate 500 -contenders hand,ours'; }
part_cpu() { shared; consume "-callbacks 64 -work 1ms -rate 5000 -turn 200ms -time $((seconds + 1))s"; }
part_peak-mariadb() { shared; consume '-callbacks 64 -store mysql -messages 80000 -contenders hand,ours'; }

part_far-postgres() {
  shared
  start PostgreSQL postgres
  consume "$far -store postgres -postgres $address"
}

part_inbox-mysql() {
  shared
  DEDUP_SERVICES_ENTRY=mysql-8.4 start MySQL mysql
  consume "$inbox -store mysql -mysql $address"
}

part_inbox-postgres() {
  shared
  start PostgreSQL postgres
  consume "$inbox -store postgres -postgres $address" -pgxpool '' \
    '-pgxpool -distance 0 -messages 60000 -contenders hand,ours'
}

part_batch-tx() {
  shared
  consume "$inbox -store mysql -batch 32 -messages 300000 -contenders hand,batch-tx,ours,plain"
}

part_peak-redis() {
  shared
  consume '-callbacks 64 -contenders hand,ours' '-callbacks 1 -messages 60000' '-messages 200000' \
    '-batch 32 -messages 600000 -contenders hand,ours,plain'
}

part_comparison() {
  shared
  go test -count=1 -run '^TestComparison' ./test/dedupbench ${write:+-update}
}

part_layers() {
  shared
  consume '-callbacks 64 -store mysql -dup 90 -tx -contenders plain,ours,layered' '' '-batch 32'
}

part_kafka() {
  shared
  go test -C sample/recipes ./clients -run '^$' -bench AgainstSETNX -benchtime 1x -timeout 1h \
    -far-redis "$(distant "$DEDUP_TEST_REDIS")" -runs "$runs" -run-time "${seconds}s" | tee "$work/kafka" >&2
  servers=${servers%,*}
  grep -E '^(\||Median)' "$work/kafka" | join_tables | publish kafka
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
  grep -E '^(\||Median)' "$work/grpc" | join_tables | publish grpc
}

part_filters() {
  shared # The benchmark starts servers of its own, from the same programs.
  go test -run '^$' -bench '^BenchmarkFilters$' -benchtime 1x ./test/layered \
    -rounds "$runs" -time "${seconds}s" -records $((5000 * percent)) | tee "$work/filters" >&2
  sed -n '/^|/,/^Median/p' "$work/filters" | publish filters
}

part_transactions() {
  shared
  # Each row of this benchmark is a median already. It has ns/op, trips, tx/s and x-plain.
  go test -run '^$' -bench '^BenchmarkMode$' -benchtime "${seconds}s" ./test/listener >"$work/modes"
  awk 'BEGIN { print "| | trips | tx/s | x-plain |\n|---|--:|--:|--:|" }
    /^BenchmarkMode/ {
      gsub(/^[^\/]*\/|-[0-9]+$/, "", $1); gsub(/_/, " ", $1)
      printf "| %s | %.2f | %d | %.2f |\n", $1, $5, $7, $9
    }
    END { print "" }' "$work/modes" >"$work/rows"
  publish transactions <"$work/rows"
}

part_compact() {
  shared
  start Redis redis --maxmemory 0 --auto-aof-rewrite-percentage 0
  consume "-callbacks 64 -redis $address -contenders plain,ours,compact-full -prefill $((50000 * percent))" \
    '' '-batch 32'
}

# start NAME SERVER OPTION... starts a server for this part alone, and sets address and servers.
start() {
  local started
  [ "$2" = postgres ] || scripts/services.sh fetch # PostgreSQL is fetched when it starts.
  started=$(scripts/services.sh alone "${@:2}")
  address=${started% *} servers="$1 ${started#* }"
}

# full_store MARK FLAG... adds the table of one "dedupbench full" to the file MARK, below the rows that it has.
full_store() {
  "$work/dedupbench" full -keep -reps "$runs" "${@:2}" | tee -a "$work/$1.raw" >&2
  join_tables <"$work/$1.raw" >"$work/$1"
}

durable=(--innodb-buffer-pool-size=32M --innodb-flush-method=O_DIRECT --innodb-purge-rseg-truncate-frequency=1
  --log-bin=binlog --sync-binlog=1)

# full_sql MARK NAME SERVER LOAD... prefills with a large buffer pool and without fsync, and restarts to measure.
full_sql() {
  local fast=(--innodb-buffer-pool-size=1G --innodb-flush-log-at-trx-commit=0 --skip-log-bin --skip-innodb-doublewrite
    --loose-innodb-redo-log-capacity=2G --loose-innodb-log-file-size=2G)
  start "$2" "$3" "${fast[@]}"
  local flags=(-store mysql -mysql "$address" -prefill $((30000 * percent)) -time $((15 * percent))ms)
  flags+=(-after-prefill "scripts/services.sh alone $3 ${durable[*]}")
  full_store "$1" "${flags[@]}" -contenders hand-full,ours,ours-full \
    -load '-contenders hand-full,hand,ours,ours-full' -load "-batch 32 -time $((10 * percent))ms" \
    -load '-rate 1000 -binlog MIXED' -load '-rate 1000 -binlog ROW -contenders hand-full,ours-full' "${@:4}"
  start "$2" "$3" "${fast[@]}"
  full_store "$1" "${flags[@]}" -contenders ours,ours-full -keys uuid -load '' -load '-batch 32'
  publish "$1" <"$work/$1"
}

# scale computes the cores for ten million messages a second, each 70 % busy, from the rows of layered-full. Those
# runs have no broker, so the consumers also get the CPU of the first plain consumer with 64 callbacks and that batch.
scale() {
  awk -F '|' 'BEGIN { print "| batch | consumers | Redis | MariaDB | TB of records a day |\n|--:|--:|--:|--:|--:|" }
    function value(cell) { gsub(/[ ,]/, "", cell); return cell + 0 }
    function cores(us) { return us * 1e7 / 700000 }
    $3 == " 64 " && $5 == " no-op " && $6 == " plain " && !(value($2) in client) { client[value($2)] = value($10) }
    FILENAME != ARGV[1] && $3 == " layered-full " {
      split($2, load, /batch |,/)
      printf "| %d | %.0f | %.0f | %.0f | %.1f |\n", load[3], cores(client[load[3]] + value($8)), cores(value($9)),
        cores(value($10)), value($11) * 1e6 * 86400 / 1e12
    }
    END { print "" }' $tables "$work/full-mariadb" | publish scale
}

# full_redis MARK NAME CONSUMERS [FLAG...] measures compact records without and with fingerprints, and then with the
# flags, if there are any. Each measurement begins with an empty server, because other keys distort the sizes.
full_redis() {
  start "$2" redis --maxmemory 0 --auto-aof-rewrite-percentage 0
  local flags=(-redis "$address" -prefill $((50000 * percent)) -compact $((50000 * percent)) -batch 32)
  local flush=(redis-cli -h "${address%:*}" -p "${address#*:}" flushall sync) # Valkey would free the memory later.
  flags+=(-time $((10 * percent))ms)
  full_store "$1" "${flags[@]}" -contenders ours,compact-full -load '-batch 1 -rate 5000' -load '-batch 1' \
    -load "-contenders $3" -load '-batch 1 -dup 100' -load "-contenders $3 -dup 100"
  "${flush[@]}" >/dev/null
  full_store "$1" "${flags[@]}" -contenders ours,compact-full -fingerprint
  "${flush[@]}" >/dev/null
  [ $# = 3 ] || full_store "$1" "${flags[@]}" "${@:4}"
  publish "$1" <"$work/$1"
}

# steady STORE... runs the steady state on these stores at the same time, and shows the rows while they appear.
steady() {
  local store flags pids=() names=''
  for store in "$@"; do
    if [ "$store" = mysql ]; then
      DEDUP_SERVICES_ENTRY=$mysql start MySQL mysql "${durable[@]}"
      flags=(-store mysql -mysql "$address")
    else
      start Redis redis --maxmemory 0
      flags=(-redis "$address" -contenders compact -compact 3000000)
    fi
    names+=${names:+ and, on the same cores at the same time, }$servers
    "$work/dedupbench" steady -time $((6 * percent))s -retention $((600 * percent))ms -batch 32 -dup 5 "${flags[@]}" |
      tee "$work/steady-$store" >&2 &
    pids+=($!)
  done
  for store in "$@"; do
    wait "${pids[0]}"
    pids=("${pids[@]:1}")
    servers=$names publish "steady-$store" <"$work/steady-$store"
  done
}

part_mariadb() {
  start Redis redis
  local layered='-tx -dup 90 -contenders layered-full'
  full_sql full-mariadb MariaDB mariadb -redis "$address" -load "$layered" -load "$layered -batch 32"
  scale
}

# The runs use up the expired records. So each load gets a new table, and the runs with batches are shorter.
part_postgres() {
  local keys batch
  for keys in rising uuid; do
    for batch in 1 32; do
      clean_up
      start PostgreSQL postgres -c shared_buffers=1GB -c fsync=off
      full_store full-postgres -store postgres -postgres "$address" -contenders ours,ours-full -keys "$keys" \
        -batch "$batch" -prefill $((20000 * percent)) -time $(((batch == 1 ? 30 : 15) * percent))ms \
        -after-prefill 'scripts/services.sh alone postgres -c shared_buffers=32MB && sync'
    done
  done
  publish full-postgres <"$work/full-postgres"
}

part_steady-postgres() {
  start PostgreSQL postgres -c shared_buffers=32MB
  "$work/dedupbench" steady -store postgres -postgres "$address" -callbacks 20 -batch 32 -dup 5 -rate 8800 \
    -retention $((2400 * percent))ms -time $((9600 * percent))ms | tee "$work/rows" >&2
  publish "$part" <"$work/rows"
}

part_mysql() { DEDUP_SERVICES_ENTRY=$mysql full_sql full-mysql MySQL mysql; }
part_redis() { full_redis full-redis Redis ours,compact,compact-full -contenders ours-full; }
part_redis8() { DEDUP_SERVICES_ENTRY=redis-8.8 full_redis full-redis8 Redis ours,compact-full; }
part_valkey() { DEDUP_SERVICES_ENTRY=valkey-9.1 full_redis full-valkey Valkey ours,compact-full; }
part_steady() { steady mysql redis; }
part_steady-mysql() { steady mysql; }
part_steady-redis() { steady redis; }

for part in "$@"; do
  declare -F "part_$part" >/dev/null || { sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' scripts/bench.sh >&2; exit 2; }
done

work=$(mktemp -d)
trap 'clean_up; rm -rf "$work"' EXIT
go build -o "$work/dedupbench" ./test/dedupbench
for part in "$@"; do
  clean_up
  began=$SECONDS
  "part_$part"
  echo "bench: $part took $((SECONDS - began)) s" >&2
done

# The chart and the summaries, in docs/benchmarks.md and RESULTS.md, are computed from the tables.
[ -z "$write" ] || go test -count=1 -run '^TestSummary' ./test/dedupbench -update
