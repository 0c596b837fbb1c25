#!/usr/bin/env bash
# Installs and starts the real servers and runs every test against them. A missing server is a failure.
#
#   scripts/test.sh                     all tests; needs Debian or Ubuntu with Go
#   scripts/test.sh install             only install gcc, spin and certificates; every run begins with this
#   scripts/test.sh -run TestResend     arguments go to "go test"
#   DEDUP_TEST_SEEDS=1000000 scripts/test.sh -run TestRandomSchedules    more seeds of the simulation than 50,000
#   DEDUP_TEST_NEWEST_REDIS=1 scripts/test.sh   redisstore on the newest Redis and Valkey, too; writes docs/versions.md
#   DEDUP_TEST_DOWN=1 scripts/test.sh   stop the servers at the end; by default they stay for the next run
#
# These set how long the chaos tests take: DEDUP_TEST_CHAOS (2m) with Redis, DEDUP_TEST_CHAOS_MYSQL (45s) with
# MySQL, DEDUP_TEST_CHAOS_TX (45s) with transactions, DEDUP_TEST_CHAOS_CHAIN (45s) with chains of transactions,
# DEDUP_TEST_CHAOS_KAFKA (15s) with Kafka, twice.
# DEDUP_TEST_KILLS (3) is how often a consumer is killed to look for acknowledged messages without a record:
#   DEDUP_TEST_KILLS=50 scripts/test.sh -run AKillLeaves
# DEDUP_TEST_OUTAGE (20s) is the long outage of Redis and MySQL. For a thorough run:
#   DEDUP_TEST_CHAOS=10m DEDUP_TEST_CHAOS_MYSQL=10m DEDUP_TEST_CHAOS_TX=20m DEDUP_TEST_CHAOS_CHAIN=10m \
#     DEDUP_TEST_OUTAGE=5m scripts/test.sh -run 'Chaos|LongOutage' -timeout 80m
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Only the stores run under the race detector here, four tests at a time because most of them wait.
# check.sh has run all tests without servers under it. The other packages run without it, because one test
# counts allocations, and the RocketMQ client has races of its own when it shuts down or rebalances.
is_raced='/store(/|$)'
is_scripts='/scripts/'
# The engine needs no server, and its simulation and model keep every core busy.
is_busy='/dedup(/|$)'
# These tests mostly wait, and they have their brokers to themselves.
is_waiting='/brokertest/rocketmqtest$'
waiting_module=./listener/kafkalistener

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# The race detector and the model of a record need a C compiler, the model needs spin, and the go command
# needs certificates. services.sh installs what the servers need.
install_tools() {
  local missing=()
  command -v gcc >/dev/null || missing+=(gcc)
  [ -e /usr/include/stdlib.h ] || missing+=(libc6-dev)
  command -v spin >/dev/null || missing+=(spin)
  [ -e /etc/ssl/certs/ca-certificates.crt ] || missing+=(ca-certificates)
  [ ${#missing[@]} -gt 0 ] || return 0
  echo "== installing ${missing[*]}"
  as_root apt-get update -qq
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

install_tools
[ "${1:-}" != install ] || exit 0

scripts/services.sh up
[ -z "${DEDUP_TEST_DOWN:-}" ] || trap 'scripts/services.sh down' EXIT
eval "$(scripts/services.sh env strict)"
DEDUP_TEST_SPIN=$(command -v spin)
export DEDUP_TEST_SPIN DEDUP_TEST_SEEDS=${DEDUP_TEST_SEEDS:-50000}
export DEDUP_TEST_CHAOS=${DEDUP_TEST_CHAOS:-2m} DEDUP_TEST_CHAOS_MYSQL=${DEDUP_TEST_CHAOS_MYSQL:-45s}
export DEDUP_TEST_CHAOS_TX=${DEDUP_TEST_CHAOS_TX:-45s} DEDUP_TEST_CHAOS_CHAIN=${DEDUP_TEST_CHAOS_CHAIN:-45s}
export DEDUP_TEST_OUTAGE=${DEDUP_TEST_OUTAGE:-20s}

newest_redis=${DEDUP_TEST_NEWEST_REDIS:-}

failed=''
fail() { echo "FAIL  $*"; failed=yes; }

packages() { go list ./... | grep "$@"; }

# go_test switches vet off. check.sh runs it, and go test would analyze every dependency again.
go_test() { go test -vet=off -count=1 "$@"; }

# side_by_side FIRST SECOND ARGUMENT... runs two functions at the same time and fails if either fails. The output
# of the second follows that of the first. It uses a pipeline, because a background job would ignore Ctrl-C.
side_by_side() {
  local output code=0
  output=$(mktemp)
  { "$2" "${@:3}" >"$output" 2>&1; } | "$1" "${@:3}" || code=1
  cat "$output"
  rm "$output"
  return $code
}

# What only some users need is in modules of its own.
nested_modules() { find ./*/ -name go.mod -exec dirname {} \;; }

# compile fills the build cache, so that no test has to run beside the compiler. go test reports the errors.
compile() { (cd "$1" && GOGC=400 go list -export -deps -test ./... >/dev/null 2>&1) || true; }

# Packages that use the open RocketMQ cluster run one after another: on two cores, two rebalances at the same
# time take longer than the tests allow.
serial_tests() {
  # shellcheck disable=SC2046 # one word per package
  go_test -json -p 1 -timeout 20m "$@" $(packages -vE "$is_raced|$is_scripts|$is_busy|$is_waiting")
}

waiting_tests() {
  local code=0 package
  for package in $(packages -E "$is_waiting"); do
    go_test -json -timeout 15m "$@" "$package" || code=1
  done
  module_tests "$waiting_module" "$@" || code=1
  return $code
}

module_tests() { (cd "$1" && go_test -json -timeout 15m "${@:2}" ./...); }

all_tests() {
  local code=0 mod
  # shellcheck disable=SC2046 # one word per package
  go_test -json -race -parallel 4 -timeout 20m "$@" $(packages -E "$is_raced") || code=1
  # shellcheck disable=SC2046
  go_test -json -timeout 20m "$@" $(packages -E "$is_busy") || code=1
  compile .
  compile "$waiting_module"
  side_by_side serial_tests waiting_tests "$@" || code=1
  for mod in $(nested_modules | grep -vxF "$waiting_module"); do
    module_tests "$mod" "$@" || code=1
  done
  return $code
}

# sample PACKAGE FLAG... runs a sample and checks its last line, which counts extra runs and lost orders.
sample() {
  local last
  last=$(go run "$1" -namesrv "$DEDUP_TEST_NAMESRV" "${@:2}" | tee >(cat >&2) | tail -n 1) &&
    [[ $last =~ extra=0( |$) && $last =~ lost=0( |$) ]]
}

newest_services() { DEDUP_SERVICES_REDIS=$1 scripts/services.sh "${@:2}"; }

# on_newest SERVER runs the tests of redisstore on the newest redis or valkey.
on_newest() (
  echo "== store/redisstore on the newest $1"
  env=$(newest_services "$1" env strict) && eval "$env" && go_test -race -parallel 4 ./store/redisstore
)
on_newest_redis() { on_newest redis; }
on_newest_valkey() { on_newest valkey; }

# newest_tests starts the two sets of servers one after the other, so that they choose different ports.
newest_tests() (
  trap 'newest_services redis down; newest_services valkey down' EXIT
  newest_services redis up && newest_services valkey up && side_by_side on_newest_redis on_newest_valkey
)

tested_versions() {
  cat <<END
# Tested versions

All tests pass with these servers; with Valkey and the newest Redis those of package redisstore.
RocketMQ 4.9 (ACL 1.0) and 5.5 (ACL 2.0, behind the proxy) run the tests of package rocketmqtest.
\`DEDUP_TEST_NEWEST_REDIS=1 scripts/test.sh\` writes this page.

| server | version |
|---|---|
END
  scripts/services.sh versions | sed 's/\(.*\) \(.*\)/| \1 | \2 |/'
}

if [ $# = 0 ]; then
  echo '== deliberately wrong stores, each with the cases that caught it'
  go_test -v -run TestWrongStores ./store/storetest | grep -v '^=== ' || fail TestWrongStores
  echo '== the quickstart with ten seeds'
  go_test -v -run TestEverySeed -parallel 8 ./sample/quickstart -seeds 10 | grep -v '^=== ' || fail quickstart
  echo '== sample/redis'
  sample ./sample/redis -redis "$DEDUP_TEST_REDIS" || fail 'sample/redis: want extra=0 and lost=0 on the last line'
  echo '== sample/mysql'
  sample ./sample/mysql -dsn "root@tcp($DEDUP_TEST_MARIADB)/dedup" ||
    fail 'sample/mysql: want extra=0 and lost=0 on the last line'
  echo '== sample/layered'
  sample ./sample/layered -redis "$DEDUP_TEST_REDIS" -dsn "root@tcp($DEDUP_TEST_MARIADB)/dedup" ||
    fail 'sample/layered: want extra=0 and lost=0 on the last line'
  echo '== sample/mysqltx'
  sample ./sample/mysqltx -dsn "root@tcp($DEDUP_TEST_MARIADB)/dedup" ||
    fail 'sample/mysqltx: want extra=0 and lost=0 on the last line'
  echo '== sample/reconcile'
  sample ./sample/reconcile -records "root@tcp($DEDUP_TEST_MARIADB)/dedup" \
    -shop "root@tcp(${DEDUP_TEST_NEWEST_MYSQL:-})/dedup" ||
    fail 'sample/reconcile: want extra=0, lost=0 and unfinished=0 on the last line'
  echo '== sample/split'
  sample ./sample/split -dsn "root@tcp($DEDUP_TEST_MARIADB)/dedup" ||
    fail 'sample/split: want extra=0 and lost=0 on the last line'
  echo '== sample/kafka'
  (cd sample/kafka && go run . -kafka "$DEDUP_TEST_KAFKA" -redis "$DEDUP_TEST_REDIS") ||
    fail 'sample/kafka: want extra=0 and lost=0 on the last line'
  [ -z "$newest_redis" ] || newest_tests || fail 'store/redisstore on the newest Redis or Valkey'
fi

echo '== all tests'
all_tests "$@" | go run ./scripts/testsum || failed=yes
[ -z "$failed" ]
[ $# != 0 ] || [ -z "$newest_redis" ] || tested_versions >docs/versions.md
