#!/usr/bin/env bash
# Measures and prints the tables for docs/benchmarks.md and docs/layers.md.
#
#   scripts/bench.sh [PART...]          print them
#   scripts/bench.sh -write [PART...]   and put them into the pages
#
# The parts are:
#
#   consumers                    whole consumers with a broker, and the tables of docs/comparison.md; the default
#   mariadb mysql                an empty table and one of 3 million rows, with a buffer pool of 32 MB
#   redis redis8 valkey          an empty store and one of 5 million records, plain and compact
#   steady-mysql steady-redis    ten minutes with a retention of one minute
#   steady                       those two at the same time
#   full                         all of these but consumers; each starts and stops servers of its own
#
# The parts with MySQL, Redis 8 or Valkey need micromamba, as scripts/matrix.sh does.
#
# DEDUP_BENCH_RUNS (5) is the number of runs of each consumer, DEDUP_BENCH_MESSAGES (20000) the messages in a
# run, and DEDUP_BENCH_TIME (2s) the time for each row of the table of transactions. DEDUP_BENCH_PERCENT (100)
# scales the records and the times of the parts of "full"; below 5, MySQL has too few expired records.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

write=''
[ "${1:-}" != -write ] || { write=yes; shift; }
full=(mariadb mysql redis redis8 valkey steady)
[ "$*" != full ] || set -- "${full[@]}"
for part in "$@"; do
  [[ " consumers ${full[*]} steady-mysql steady-redis " == *" $part "* ]] ||
    { sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' "$0" >&2; exit 2; }
done

scripts/services.sh fetch
mysql='mysql-9.6' # an entry of scripts/matrix.sh
work=$(mktemp -d)
trap 'rm -rf "$work"; scripts/services.sh alone' EXIT
go build -o "$work/dedupbench" ./cmd/dedupbench
messages=${DEDUP_BENCH_MESSAGES:-20000} percent=${DEDUP_BENCH_PERCENT:-100}

cpu=$(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)
machine="$(date -u +%F), $cpu, $(nproc) cores, $(go env GOVERSION)"

# publish MARK PAGE prints the table on standard input with thousands separators. With -write it also replaces
# the text between the comments MARK:begin and MARK:end in the page.
publish() {
  { sed -E '/^\|/{:a;s/([ –][0-9]+)([0-9]{3})([ ,–])/\1,\2\3/;ta}'; echo "$machine, $servers."; } >"$work/table"
  cat "$work/table"
  [ -z "$write" ] || sed -i -e "/<!-- $1:begin -->/,/<!-- $1:end -->/{//!d}" -e "/<!-- $1:begin -->/r $work/table" "$2"
}

# join_tables prints the tables on standard input as one, with the last line of text below it.
join_tables() { tr -s ' ' | awk '!/^\|/ { note = $0; next } !seen[$0]++ { print } END { print "\n" note }'; }

# consume FLAG... runs dedupbench once for each line of flags on standard input, and joins the results in one table.
consume() {
  local flags
  while read -r -a flags; do
    echo "bench: $* ${flags[*]}" >&2
    "$work/dedupbench" consume -reps "${DEDUP_BENCH_RUNS:-5}" -messages "$messages" "$@" "${flags[@]}" </dev/null
  done | join_tables
}

consumers() {
  scripts/services.sh up
  eval "$(scripts/services.sh env strict)"
  servers="Redis $(redis-server --version | grep -oP 'v=\K[0-9.]+'), "
  servers+="MariaDB $(PATH=$PATH:/usr/sbin mariadbd --version | grep -oP '[0-9.]+(?=-MariaDB)')"

  consume -redis "$DEDUP_TEST_REDIS" >"$work/redis" <<'END'
-callbacks 1
-work 1ms -rate 5000
-work 1ms -rate 5000 -batch 32
-batch 1
-batch 32
-batch 32 -dup 20
END
  publish dedupbench docs/benchmarks.md <"$work/redis"

  # MySQL gets a quarter of the messages, because each commit waits for the disk.
  consume -store mysql -mysql "$DEDUP_TEST_MARIADB" -messages $((messages / 4)) >"$work/mysql" <<'END'
-callbacks 1
-work 1ms -rate 1000
-work 1ms -rate 1000 -batch 32
-batch 1
-batch 32
END
  publish dedupbench-mysql docs/benchmarks.md <"$work/mysql"

  consume -store mysql -mysql "$DEDUP_TEST_MARIADB" -redis "$DEDUP_TEST_REDIS" -dup 90 -tx \
    -contenders plain,ours,layered >"$work/layers" <<'END'
-batch 1
-batch 32
END
  publish dedupbench-layers docs/layers.md <"$work/layers"

  # go test prints one line for each run; awk takes the median, the lowest and the highest.
  (cd listener/kafkalistener/internal/e2e &&
    go test -run '^$' -bench '^BenchmarkConsume$' -benchtime "$((messages * 10))x" -count "${DEDUP_BENCH_RUNS:-5}" .) |
    sed -nE 's/^BenchmarkConsume.([a-z]+)[^ \t]*[ \t]+[0-9]+[ \t]+([0-9.]+) ns.*/\1 \2/p' | sort -k 1,1r -k 2,2g |
    awk 'BEGIN { print "| consumer | records/s | low–high |\n|---|--:|--:|" }
      function row() {
        if (n) printf "| %s | %.0f | %.0f–%.0f |\n", name, 1e9 / ns[int((n + 1) / 2)], 1e9 / ns[n], 1e9 / ns[1]
      }
      $1 != name { row(); name = $1; n = 0 }
      { ns[++n] = $2 }
      END { row(); print "" }' >"$work/kafka"
  publish kafka docs/benchmarks.md <"$work/kafka"

  # Each row of this benchmark is a median already. It has ns/op, trips, tx/s and x-plain.
  go test -run '^$' -bench '^BenchmarkMode$' -benchtime "${DEDUP_BENCH_TIME:-2s}" ./listener/internal/e2e \
    >"$work/modes"
  awk 'BEGIN { print "| | trips | tx/s | x-plain |\n|---|--:|--:|--:|" }
    /^BenchmarkMode/ {
      gsub(/^[^\/]*\/|-[0-9]+$/, "", $1); gsub(/_/, " ", $1)
      printf "| %s | %.2f | %d | %.2f |\n", $1, $5, $7, $9
    }
    END { print "" }' "$work/modes" >"$work/rows"
  publish bench docs/benchmarks.md <"$work/rows"

  # Millions of records need a Redis of their own.
  start Redis redis --maxmemory 0 --auto-aof-rewrite-percentage 0
  consume -redis "$address" -contenders plain,ours,compact-full -prefill $((50000 * percent)) \
    -messages $((messages * 3)) >"$work/compact" <<'END'
-batch 1
-batch 32
END
  publish dedupbench-compact docs/benchmarks.md <"$work/compact"

  # The comparison takes its speeds from the tables above, so it is written last.
  [ -z "$write" ] || go test -count=1 -run '^TestComparison' ./cmd/dedupbench -update
}

# start NAME SERVER OPTION... starts a server for this part alone, and sets address and servers.
start() {
  local started
  [ -z "${DEDUP_SERVICES_ENTRY:-}" ] || scripts/services.sh fetch
  started=$(scripts/services.sh alone "${@:2}")
  address=${started% *} servers="$1 ${started#* }"
}

# full_store MARK FLAG... adds the table of one "dedupbench full" to the file MARK, below the rows that it has.
full_store() {
  "$work/dedupbench" full -keep -reps "${DEDUP_BENCH_RUNS:-5}" "${@:2}" | tee -a "$work/$1.raw" >&2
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
  publish "$1" docs/benchmarks.md <"$work/$1"
}

# scale computes the cores for ten million messages a second, each 70 % busy, from the rows of layered-full. Those
# runs have no broker, so the consumers also get the CPU of the plain consumer with the same batch size.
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
    END { print "" }' docs/benchmarks.md "$work/full-mariadb" | publish scale docs/layers.md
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
  publish "$1" docs/benchmarks.md <"$work/$1"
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
    servers=$names publish "steady-$store" docs/benchmarks.md <"$work/steady-$store"
  done
}

for part in "${@:-consumers}"; do
  scripts/services.sh alone
  case $part in
    consumers) consumers ;;
    mariadb)
      start Redis redis
      layered='-tx -dup 90 -contenders layered-full'
      full_sql full-mariadb MariaDB mariadb -redis "$address" -load "$layered" -load "$layered -batch 32"
      scale
      ;;
    mysql) DEDUP_SERVICES_ENTRY=$mysql full_sql full-mysql MySQL mysql ;;
    redis) full_redis full-redis Redis ours,compact,compact-full -contenders ours-full ;;
    redis8) DEDUP_SERVICES_ENTRY=redis-8.8 full_redis full-redis8 Redis ours,compact-full ;;
    valkey) DEDUP_SERVICES_ENTRY=valkey-9.1 full_redis full-valkey Valkey ours,compact-full ;;
    steady) steady mysql redis ;;
    steady-*) steady "${part#steady-}" ;;
  esac
done
