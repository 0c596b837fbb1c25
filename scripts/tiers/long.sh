# shellcheck shell=bash disable=SC2154 # test.sh, phases.sh and full.sh set what is not set here
# The long tier of test.sh, which reads this file. Each part takes at most an hour on two cores.

long_parts='engine stores chaos transactions kills brokers tool mysql clusters versions rocketmq-4 proxy grpc'
long_parts+=' grpc-local stalls'

# The first seven parts run the long forms of the tests. A package belongs to the first part whose pattern it matches.
part_of_package() {
  case ${1#*-go/}/ in
    test/listener/) echo chaos ;;
    test/postgres/broker/ | sample/*) echo kills ;;
    store/* | test/postgres/ | test/sqlite/ | test/layered/ | test/reconcile/ | test/formats/) echo stores ;;
    admin/* | cmd/* | internal/tool/* | test/dedupctl/ | test/dedupbench/ | test/pairs/) echo tool ;;
    listener/* | config/* | test/config/ | test/kafka/ | test/rocketmq/) echo brokers ;;
    *) echo engine ;;
  esac
}

# entries_of_part PART prints the entries of matrix.sh that the part runs, if it is a part of the version matrix.
entries_of_part() {
  case $1 in
    mysql) echo mysql-8.4 ;;
    clusters) echo galera-4 group-replication-8.4 oceanbase-1.4.0 ;;
    versions) echo mariadb-11.8 mysql-5.7 mysql-9.6 install redis-8.8 valkey-9.1 postgres-18 redis-7.2.4 ;;
    rocketmq-4) echo rocketmq-4.9.5 ;;
    proxy) echo proxy-5.5.0 ;;
    grpc) echo grpc-5.5.0 ;;
    grpc-local) echo grpc-local-5.5.0 grpc-local-5.3.3 ;;
  esac
}

# select_part PART keeps only the packages of that part.
select_part() {
  local package kept=''
  for package in $selected_packages; do
    [ "$(part_of_package "$package")" != "$1" ] || kept+=$package$'\n'
  done
  selected_packages=$kept
  [ "$1" = kills ] || selected_recipes=''
}

# Two parts repeat the tests of a package in a different setup: with an AUTO_INCREMENT key, and in Kafka transactions.
with_surrogate_keys() { DEDUP_TEST_LONG='' go_test ./store/mysqlstore -parallel 8 -surrogate; }
in_kafka_transactions() (cd sample/recipes && DEDUP_TEST_LONG='' go_test ./clients -transactional)

without_brokers() { test_packages "$(packages . "$uses_brokers|$cpu_bound")" -parallel 4 "$@"; }
with_servers() { export_servers strict && "$@"; }

# long_forms tests the selected packages as users compile them, so it leaves the race detector to the full tier.
long_forms() {
  timed 'download and compile' while_compiling compile_everything fetch_everything
  stop_after_failure download
  [ -z "$(packages "$cpu_bound")" ] || phase cpu-bound cpu_bound_tests "$@"
  timed 'start the servers' run_job start_servers
  stop_after_failure start
  [ -z "$(packages "$uses_brokers")$selected_recipes" ] || phase brokers with_servers all_broker_tests "$@"
  [ "$part" != kills ] || phase kafka-transactions with_servers in_kafka_transactions
  stop_servers 'rocketmq|kafka'
  [ -z "$(packages . "$uses_brokers|$cpu_bound")" ] || phase without-brokers with_servers without_brokers "$@"
  [ "$part" != stores ] || phase surrogate-keys with_servers with_surrogate_keys
}

# long_forms_of_part divides one package between the parts chaos and transactions, because it is too long for one.
long_forms_of_part() {
  select_part "${part/transactions/chaos}"
  case $part in
    chaos) long_forms -skip UnderChaos ;;
    transactions) long_forms -run UnderChaos ;;
    *) long_forms ;;
  esac
}

# all_long_parts runs each part in its own process, as the weekly workflow does, and ends with their verdicts.
all_long_parts() {
  local part start_time verdict verdicts='' code=0
  trap 'exit 130' INT # A part handles Ctrl-C itself, so the next one would start.
  for part in $long_parts; do
    start_time=$SECONDS
    verdict=ok
    scripts/test.sh long "$part" || { verdict=FAIL; code=1; }
    verdicts+=$(printf '%-7s  %-24s %d min' $verdict "$part" $(((SECONDS - start_time + 59) / 60)))$'\n'
  done
  printf '== the long tier\n%s' "$verdicts"
  return $code
}
