#!/usr/bin/env bash
# Measures whole consumers and prints tables for docs/benchmarks.md and docs/layers.md.
#
#   scripts/bench.sh          print them
#   scripts/bench.sh -write   and put them into the pages, and rewrite the tables of docs/comparison.md
#
# DEDUP_BENCH_RUNS (5) is the number of runs of each consumer, DEDUP_BENCH_MESSAGES (20000) the messages in a
# run, and DEDUP_BENCH_TIME (2s) the time for each row of the table of transactions.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

case ${1:-} in
  '' | -write) write=${1:-} ;;
  *) sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' "$0" >&2; exit 2 ;;
esac

scripts/services.sh up
eval "$(scripts/services.sh env strict)"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go build -o "$work/dedupbench" ./cmd/dedupbench
messages=${DEDUP_BENCH_MESSAGES:-20000}

cpu=$(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)
redis=$(redis-server --version | grep -oE 'v=[0-9.]+')
mariadb=$(PATH=$PATH:/usr/sbin mariadbd --version | grep -oE '[0-9.]+-MariaDB')
machine="$(date -u +%F), $cpu, $(nproc) cores, $(go env GOVERSION), Redis ${redis#v=}, MariaDB ${mariadb%-*}."

# publish MARK PAGE prints the table on standard input with thousands separators. With -write it also replaces
# the text between the comments MARK:begin and MARK:end in the page.
publish() {
  { sed -E '/^\|/{:a;s/([ –][0-9]+)([0-9]{3})([ ,–])/\1,\2\3/;ta}'; printf '%s\n' "$machine"; } >"$work/table"
  cat "$work/table"
  [ -z "$write" ] || sed -i -e "/<!-- $1:begin -->/,/<!-- $1:end -->/{//!d}" -e "/<!-- $1:begin -->/r $work/table" "$2"
}

# consume FLAG... runs dedupbench once for each line of flags on standard input, and joins the results in one table.
consume() {
  local flags
  while read -r -a flags; do
    echo "bench: $* ${flags[*]}" >&2
    "$work/dedupbench" consume -reps "${DEDUP_BENCH_RUNS:-5}" -messages "$messages" "$@" "${flags[@]}" </dev/null
  done | tr -s ' ' | awk '!/^\|/ { note = $0; next } !seen[$0]++ { print } END { print "\n" note }'
}

consume -redis "$DEDUP_TEST_REDIS" >"$work/redis" <<'END'
-callbacks 1
-work 1ms -rate 5000
-work 1ms -rate 5000 -linger 1ms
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
awk -F '|' 'BEGIN { print "| batch | consumers | Redis | MariaDB |\n|--:|--:|--:|--:|" }
  function processors(us) { gsub(/[ ,]/, "", us); return sprintf("%.0f", us * 1e7 / 700000) }
  $6 ~ /layered/ { printf "|%s| %s | %s | %s |\n", $2, processors($10), processors($14), processors($15) }
  END { print "" }' "$work/layers" >"$work/scale"
publish scale docs/layers.md <"$work/scale"

# go test prints one line for each run; awk takes the median, the lowest and the highest.
(cd listener/kafkalistener &&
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
go test -run '^$' -bench '^BenchmarkMode$' -benchtime "${DEDUP_BENCH_TIME:-2s}" ./listener >"$work/modes"
awk 'BEGIN { print "| | trips | tx/s | x-plain |\n|---|--:|--:|--:|" }
  /^BenchmarkMode/ {
    gsub(/^[^\/]*\/|-[0-9]+$/, "", $1); gsub(/_/, " ", $1)
    printf "| %s | %.2f | %d | %.2f |\n", $1, $5, $7, $9
  }
  END { print "" }' "$work/modes" >"$work/rows"
publish bench docs/benchmarks.md <"$work/rows"

# The comparison takes its speeds from the tables above, so it is written last.
[ -z "$write" ] || go test -count=1 -run '^TestComparison' ./cmd/dedupbench -update
