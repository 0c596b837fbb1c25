#!/usr/bin/env bash
# Installs and starts one real server of each kind and tests every feature on them. A missing server is a failure.
# It prints the time of each phase, and leaves the output of "go test -json" in bin/test-results.
# matrix.sh tests other versions of the servers and drivers.
#
#   scripts/test.sh                     needs Debian with Go, or Ubuntu with Go and chromedriver
#   scripts/test.sh install             only install gcc, git, spin and certificates; every run begins with this
#   scripts/test.sh -run TestContract   arguments go to "go test"
#   DEDUP_TEST_SEEDS=1000000 scripts/test.sh -run TestRandomSchedules    more seeds of the simulations than 50,000
#   DEDUP_TEST_KVROCKS=127.0.0.1:6666 scripts/test.sh -run Kvrocks   the contract suite on a Kvrocks of your own
#   DEDUP_TEST_FULL=1 scripts/test.sh -timeout 60m   stores and listener on every combination of servers
#   DEDUP_TEST_DOWN=1 scripts/test.sh   stop the servers at the end; by default they stay for the next run
#
# These set how long the chaos tests take: DEDUP_TEST_CHAOS with Redis, DEDUP_TEST_CHAOS_MYSQL with MariaDB,
# DEDUP_TEST_CHAOS_TX with transactions, DEDUP_TEST_CHAOS_CHAIN with chains of transactions. Each is 45s;
# a run of less than 40s never restarts the store. DEDUP_TEST_CHAOS_KAFKA (15s) applies to two runs with Kafka;
# setting it adds a third, with OrderPartition.
# DEDUP_TEST_CHAOS_COMPACT (60s) applies to the run with compact records, which must last well over 30s.
# DEDUP_TEST_KILLS (3) is how often a consumer is killed to look for missing records and repeated steps:
#   DEDUP_TEST_KILLS=50 scripts/test.sh -run Kill
# For batch transactions, with running servers:
#   go test ./listener/internal/e2e -run BatchTransactionsSurviveKills -batch-kills 200
# For PostgreSQL, with 200 kills for each driver and longer outages:
#   go test -v ./store/pgstore/internal/e2e/broker -long -timeout 30m
# DEDUP_TEST_AUDIT (50) is the number of messages among which an audit must find those that an offset reset has skipped:
#   DEDUP_TEST_AUDIT=100000 scripts/test.sh -run 'Scenarios/an_audit|Scenarios/./an_audit' -timeout 30m
# DEDUP_TEST_ORDER=1 selects the long forms for ordered consumers. They take 12 minutes:
#   DEDUP_TEST_ORDER=1 scripts/test.sh -run 'OrderSurvives|OrderedConsumers' -timeout 40m
# DEDUP_TEST_OUTAGE (20s) is the long outage of Redis and MariaDB. For a thorough run:
#   DEDUP_TEST_CHAOS=10m DEDUP_TEST_CHAOS_MYSQL=10m DEDUP_TEST_CHAOS_TX=20m DEDUP_TEST_CHAOS_CHAIN=10m \
#     DEDUP_TEST_OUTAGE=5m scripts/test.sh -run 'Chaos|LongOutage' -timeout 80m
#
# shellcheck disable=SC2046 # "packages" prints one word per package
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Most packages run once, with the servers and under the race detector. These patterns name the exceptions.
#
# These packages run with the servers but without the race detector, because the RocketMQ client has races of
# its own when it shuts down or rebalances. A separate phase runs them under the race detector without servers.
uses_brokers='/(listener|cmd|config/open(kafka)?|docs|sample|e2e/broker|internal/(demo|testkit/testserver))(/|$)'
# The tests of these packages mostly wait, and they have their brokers to themselves.
own_brokers='/(rocketmqtest|kafkalistener)(/|$)'
# These packages need no server and keep every core busy. They start no goroutines outside their tests.
cpu_bound='/(dedup/internal/protocol|scripts)(/|$)'

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# The race detector and the model of a record need a C compiler, the model needs spin, the test of the release
# script needs git, and the go command needs certificates. services.sh installs what the servers need.
install_tools() {
  local missing=()
  command -v gcc >/dev/null || missing+=(gcc)
  [ -e /usr/include/stdlib.h ] || missing+=(libc6-dev)
  command -v git >/dev/null || missing+=(git)
  command -v spin >/dev/null || missing+=(spin)
  [ -e /etc/ssl/certs/ca-certificates.crt ] || missing+=(ca-certificates)
  [ ${#missing[@]} -gt 0 ] || return 0
  echo "== installing ${missing[*]}"
  as_root apt-get update -qq
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

install_tools
[ "${1:-}" != install ] || exit 0

results=bin/test-results
# shellcheck source=scripts/phases.sh
. scripts/phases.sh

all_packages=$(go list work)

# packages INCLUDE [EXCLUDE] prints the packages of all modules whose paths match INCLUDE but not EXCLUDE.
packages() { grep -E "$1" <<<"$all_packages" | grep -vE "${2:-^$}"; }

# phase FUNCTION ARGUMENT... runs and times one of the test functions below.
phase() { timed "$1" summarized "$@"; }
summarized() { "$@" | summarize --jsonfile "$results/$1.json"; }

# This command fills the build cache, so that no test has to compete with the compiler. go test reports the errors.
compile=(env GOGC=400 go list -export -deps -test)

compile_tests() {
  "${compile[@]}" work >/dev/null 2>&1 || true
  (cd sample/recipes && "${compile[@]}" ./...) >/dev/null 2>&1 || true
}

# compile_for_race uses only the processor time that other processes leave. Linux may share
# that time out by session, so it gets a session of its own with the lowest weight.
compile_for_race() {
  setsid --wait chrt --idle 0 bash -c 'echo 19 >/proc/self/autogroup; exec "$@"' bash \
    "${compile[@]}" -race $(packages . "$cpu_bound|/sample(/|$)") >/dev/null 2>&1 || true
}

fetch_servers() { scripts/services.sh fetch; }

# The two tests that are left out build with the lowest versions of the drivers, so matrix.sh runs them.
cpu_bound_tests() { go_test -skip 'TestAnOldService|TestEveryModuleInstalls' "$@" $(packages "$cpu_bound"); }

# The samples are left out, because compiling their many dependencies for the race detector takes minutes.
race_without_servers() (
  unset "${!DEDUP_TEST_@}"
  DEDUP_TEST_SERVERS=none go_test -race $(packages "$uses_brokers" '/sample(/|$)')
)

# Four tests of a package run at a time, because most of them wait for a server.
race_with_servers() { go_test -race -parallel 4 "$@" $(packages . "$uses_brokers|$cpu_bound"); }

# Some tests, such as those that count allocations, cannot run under the race detector. A package that has such
# tests has a file with the build constraint !race, and runs a second time here.
without_race() {
  local folder folders=()
  for folder in $(go list -f '{{.Dir}}' $(packages . "$uses_brokers|$cpu_bound")); do
    ! grep -qs '^//go:build.*!race' "$folder"/*_test.go || folders+=("$folder")
  done
  [ ${#folders[@]} = 0 ] || go_test "$@" "${folders[@]}"
}

# Packages that share brokers run one after another: on two cores, two rebalances at the same time take longer
# than the tests allow.
shared_broker_tests() { go_test -p 1 "$@" $(packages "$uses_brokers" "$own_brokers"); }

own_broker_tests() {
  local code=0
  go_test -p 1 "$@" $(packages "$own_brokers") || code=1
  (cd sample/recipes && go_test -p 1 "$@" ./...) || code=1
  return $code
}

all_broker_tests() { side_by_side shared_broker_tests own_broker_tests "$@"; }
broker_tests() { side_by_side all_broker_tests compile_for_race "$@"; }

DEDUP_TEST_SPIN=$(command -v spin)
export DEDUP_TEST_SPIN DEDUP_TEST_SEEDS=${DEDUP_TEST_SEEDS:-50000}

scripts/tool.sh gotestsum --version
timed 'download and compile' side_by_side fetch_servers compile_tests
phase cpu_bound_tests "$@" # before the servers start, because even idle servers take processor time

[ -z "${DEDUP_TEST_DOWN:-}" ] || trap 'scripts/services.sh down 2>/dev/null' EXIT
timed 'start the servers' use_servers
! grep -q '^FAIL *start' "$verdicts" || { report; exit 1; }
phase broker_tests "$@"
phase race_with_servers "$@"
phase without_race "$@"
[ $# != 0 ] || phase race_without_servers

has_passed '' $results/*.json || record FAIL 'all phases' 'no test ran'
report
