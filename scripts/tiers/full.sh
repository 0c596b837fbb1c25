# shellcheck shell=bash disable=SC2154 # test.sh and phases.sh set what is not set here
# The full tier of test.sh, which reads this file.

# Most packages run once, with the servers and under the race detector. These patterns list the exceptions.
#
# These packages run with the servers but without the race detector, because the RocketMQ client has races of
# its own when it shuts down or rebalances. A separate phase runs them under the race detector without servers.
uses_brokers='/(listener|remoting|cmd|config/open(kafka)?|docs|sample|testserver)(/|$)'
uses_brokers+='|/test/(config|dedupbench|dedupctl|formats|kafka|pairs|postgres/broker|rocketmq)$'
# Among them, these packages have their brokers to themselves, or only start and stop consumers on the shared ones.
own_brokers='/(test/(config|kafka|rocketmq)|kafkalistener|config/open|quickstart|testserver)(/|$)'
# This one of them runs alone. Beside the many processes of test/dedupctl, compressing its largest message takes up to
# 40 s instead of one, and a replay may take only 20.
runs_alone='/test/rocketmq$'
# This suite of test/kafka uses only real time and a real Kafka. It runs without the tag synctests, so that the listener
# is also tested with franz-go's normal mutexes; see compiler.sh.
real_time_suite='^TestTheScenariosOfEveryBroker$'
# These packages need no server and keep every core busy. They start no goroutines outside their tests.
cpu_bound='/(dedup/internal/protocol|scripts|test/install)(/|$)'
# Compiling the many dependencies of the samples for the race detector would take minutes.
samples='/sample(/|$)'
# Under the race detector, these stores run the contract suite in only one of their configurations.
has_contracts='/(redisstore|mysqlstore|test/postgres)$'
# These packages count allocations, or have smaller sizes under the race detector.
also_without_race='/(dedup|store/sweep)$'
# One test of this package restarts RocketMQ consumers under load, and so hits the client's races. Another runs the
# contract suite on SQLite, which the race detector makes too slow.
layered='/test/layered$'
# This package allocates nothing only if the compiler inlines.
needs_inlining='/bloom$'

# SQLite is translated from C and keeps its data outside Go's heap, where the race detector sees nothing. Instrumenting
# it only makes it six times slower. Its database/sql driver is still checked.
race=(-race '-gcflags=modernc.org/sqlite/lib=-race=false -l -dwarf=false'
  '-gcflags=modernc.org/libc=-d=checkptr=0 -l -dwarf=false')

# By default, every program with the race detector sleeps for a second before it exits.
export GORACE=${GORACE:-atexit_sleep_ms=50}

fetch_everything() { services tools && services fetch; }

compile_everything() {
  compile_workspace || return 1
  [ -z "$selected_recipes" ] || (cd sample/recipes && compile "$selected_recipes")
}

# compile_for_race uses only the processor time that the tests leave.
compile_for_race() (
  chrt --idle --pid 0 $BASHPID
  compile "$(packages . "$cpu_bound|$samples")" "${race[@]}"
)

# The two tests that are left out build the library as a user would, which is slow, so matrix.sh runs them.
cpu_bound_tests() {
  DEDUP_TEST_STRICT=1 test_packages "$(packages "$cpu_bound")" -skip 'TestAnOldService|TestEveryModuleInstalls' "$@"
}

# Packages that share brokers run one after another: on two cores, two rebalances at the same time take longer
# than the tests allow.
shared_broker_tests() { test_packages "$(packages "$uses_brokers" "$own_brokers")" -p 1 "$@"; }

with_normal_mutexes() {
  GOFLAGS=${GOFLAGS/ -tags=synctests/} test_packages "$(packages '/test/kafka$')" -run "$real_time_suite"
}

own_broker_tests() {
  local code=0 skip=''
  if [ $# = 0 ]; then # With flags, everything keeps the tag, because -run could select a test with fake time.
    with_normal_mutexes || code=1
    skip=$real_time_suite
  fi
  test_packages "$(packages "$own_brokers" "$runs_alone")" -p 1 -skip "$skip" "$@" || code=1
  (cd sample/recipes && test_packages "$selected_recipes" -p 1 "$@") || code=1
  return $code
}

all_broker_tests() {
  local code=0
  side_by_side shared_broker_tests own_broker_tests "$@" || code=1
  test_packages "$(packages "$runs_alone")" "$@" || code=1
  return $code
}

broker_tests() { export_servers strict && side_by_side all_broker_tests compile_for_race "$@"; }

# Four tests of a package run at a time, because most of them wait for a server.
race_with_servers() {
  export_servers strict && test_packages "$(packages . "$uses_brokers|$cpu_bound")" "${race[@]}" -parallel 4 "$@"
}

without_race() {
  local code=0
  export_servers strict || return 1
  test_packages "$(packages "$has_contracts")" -parallel 8 -run '^TestContract' "$@" || code=1
  test_packages "$(packages "$also_without_race")" "$@" || code=1
  test_packages "$(packages "$layered")" -run '^Test(EachOrderRunsOnceWhileFilters|ContractOnSQLite)' "$@" || code=1
  GOFLAGS=$normal_compiler test_packages "$(packages "$needs_inlining")" "$@" || code=1
  return $code
}

race_without_servers() {
  DEDUP_TEST_SERVERS=none test_packages "$(packages "$uses_brokers" "$samples")" "${race[@]}" "$@"
}

# Both groups of tests mostly wait. Each runs in its own shell, so only the first sees the servers.
with_and_without_race() { side_by_side without_race race_without_servers "$@"; }

# Each server runs only while it is needed, because even an idle one takes processor time.
full_tier() {
  timed 'download the rest' while_compiling compile_everything fetch_everything
  stop_after_failure download
  phase cpu-bound cpu_bound_tests "$@"
  timed 'start the servers' run_job start_servers
  stop_after_failure start
  phase brokers broker_tests "$@"
  stop_servers 'rocketmq|kafka'
  phase race-with-servers race_with_servers "$@"
  phase with-and-without-race with_and_without_race "$@"
  stop_servers
}
