#!/usr/bin/env bash
# The real servers behind the integration tests: RocketMQ in two clusters; Redis as a single server, as a cluster of
# three masters, and as a master with a replica under three sentinels; MariaDB and PostgreSQL with a database "dedup";
# PgBouncer; Kafka; RabbitMQ. Prometheus and Chromium are only installed: tests start their own. All come from the
# distribution's packages or from their makers' Maven artifacts.
#
# Each RocketMQ cluster has its own name server. The open cluster is one broker without access control. Cluster 5
# is RocketMQ 5 with ACL 2.0, and cluster 4 of the version matrix is RocketMQ 4 with ACL 1.0. These two have the
# masters broker-a and broker-b and the administrator rootadmin with the secret adminsecret1. They create no topic
# or group by themselves. services/broker-b.conf tells how a test makes retention run.
#
#   services.sh up             install what is missing, start what is not running, wait until it works
#   services.sh fetch          only install what is missing; exit 69 if a download fails
#   services.sh down           stop what "up" started, and nothing else
#   services.sh status         show what runs; exit 1 unless everything works
#   services.sh env [strict]   print the export lines for "go test"; strict: a missing server fails
#   services.sh versions       print the version of each server, such as "MariaDB 10.11.14"
#   services.sh alone [SERVER OPTION...]
#                              for benchmarks: start or restart a separate mariadb, mysql, postgres or redis with more
#                              options, and print its address and version; without SERVER, stop and delete them
#
# Set DEDUP_SERVICES_ENTRY to an entry of scripts/matrix.sh, such as mysql-8.4, to apply a command to the servers of
# that entry instead. They run beside the others.
#
# The servers write only to .services/ in this tree, and listen on loopback. Their ports begin at
# DEDUP_SERVICES_PORT (name server +0, broker +9 +11 +12, Redis +20, cluster +30 to +35, master and
# replica +40 +41, sentinels +42 to +44, MariaDB +50, MySQL +51, PostgreSQL +55, PgBouncer +56, Kafka +60 +61,
# RabbitMQ +65 to +67, RocketMQ 4 +70 to +78, RocketMQ 5 +80 to +88, its proxy +90 +91), or at the first free block
# from 21000 if that is not set. Servers that are already there are never touched.
set -euo pipefail
export LC_ALL=C.UTF-8

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
conf=$root/scripts/services
downloads=$root/.services
data=$downloads # has a folder for each process
server_options=() # more options for the server that "alone" starts
prometheus=$downloads/prometheus
start_timeout=${DEDUP_SERVICES_START_TIMEOUT:-180} # seconds that a server may take to start

# The services, in the order in which they start. They start concurrently unless "prerequisite" says otherwise.
services=(redis cluster sentinel epmd namesrv namesrv5 broker5 broker kafka rabbitmq postgres mariadb pgbouncer)

say() { printf 'services: %s\n' "$*" >&2; }
die() { say "$@"; exit 1; }
unavailable() { say "$@"; exit 69; } # EX_UNAVAILABLE of sysexits.h

# shellcheck source=scripts/services/redis.sh
. "$conf/redis.sh"
# shellcheck source=scripts/services/rocketmq.sh
. "$conf/rocketmq.sh"
# shellcheck source=scripts/services/kafka.sh
. "$conf/kafka.sh"
# shellcheck source=scripts/services/rabbitmq.sh
. "$conf/rabbitmq.sh"
# shellcheck source=scripts/services/mysql.sh
. "$conf/mysql.sh"
# shellcheck source=scripts/services/postgres.sh
. "$conf/postgres.sh"
# shellcheck source=scripts/services/entry.sh
. "$conf/entry.sh"

entry=${DEDUP_SERVICES_ENTRY:-}
[ -z "$entry" ] || select_entry "$entry"

use_base() {
  base=$1 namesrv_port=$1 broker_port=$(($1 + 11)) redis_port=$(($1 + 20))
  mariadb_port=$(($1 + 50)) mysql_port=$(($1 + 51)) rabbitmq_port=$(($1 + 65)) epmd_port=$(($1 + 67))
  kafka_port=$(($1 + 60)) namesrv4_port=$(($1 + 70)) namesrv5_port=$(($1 + 80)) proxy5_port=$(($1 + 90))
  postgres_port=$(($1 + 55)) pgbouncer_port=$(($1 + 56))
}

# ports SERVICE prints the ports that clients of the service connect to.
ports() {
  case $1 in
    cluster) seq $((base + 30)) $((base + 32)) ;;
    sentinel) seq $((base + 42)) $((base + 44)) ;;
    # A broker also takes the port two below its own and the port above.
    broker4) printf '%s\n' $((namesrv4_port + 3)) $((namesrv4_port + 7)) ;;
    broker5) printf '%s\n' $((namesrv5_port + 3)) $((namesrv5_port + 7)) ;;
    *) local port=$1_port; echo "${!port}" ;;
  esac
}

addresses() { ports "$1" | sed 's/^/127.0.0.1:/' | paste -s -d ,; }

# members SERVICE prints the names of the service's processes. Each process has a data folder of that name.
members() {
  case $1 in
    cluster) echo cluster-{1,2,3} ;;
    sentinel) echo master replica sentinel-{1,2,3} ;;
    broker4 | broker5) echo "$1"-{a,b} ;;
    *) echo "$1" ;;
  esac
}

# prerequisite SERVICE prints the service that must work before this one starts. A broker registers when it
# starts and then only every ten seconds. The proxy ends if it cannot create its own topic on a broker.
prerequisite() {
  case $1 in
    broker*) echo "namesrv$(cluster_of "$1")" ;;
    proxy5) echo broker5 ;;
    rabbitmq) echo epmd ;;
    pgbouncer) echo postgres ;;
  esac
}

# Services that differ only in a final digit share their start_ and works_ functions.
start() { "start_${1%[0-9]}" "$2"; }
works() { "works_${1%[0-9]}" "$1"; }

# reset_if_stopped SERVICE deletes the data of a service with several processes if none of them is running,
# so that the service starts from scratch.
reset_if_stopped() {
  local member
  case $1 in
    cluster | sentinel | broker4 | broker5) ! any_alive "$1" || return 0 ;;
    *) return 0 ;;
  esac
  for member in $(members "$1"); do rm -rf "${data:?}/$member"; done
}

listening() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

block_is_free() {
  local offset
  for offset in 0 9 11 12 20 {30..35} {40..44} 50 51 55 56 60 61 {65..67} {70..78} {80..88} 90 91; do
    ! listening $(($1 + offset)) || return 1
  done
}

# known_base selects the block of ports of the running servers or, if none runs, the block to try first.
known_base() {
  local kept=''
  [ ! -f "$data/base" ] || kept=$(<"$data/base")
  [[ $kept =~ ^[0-9]+$ ]] || kept=21000
  any_alive || kept=${DEDUP_SERVICES_PORT:-$kept}
  use_base "$kept"
}

# choose_base selects and saves a block of ports before any server starts. It skips blocks with a port in use.
choose_base() {
  known_base
  ! any_alive || return 0
  until block_is_free "$base"; do
    [ -z "${DEDUP_SERVICES_PORT:-}" ] || die "a port from $base to $((base + 91)) is taken; change DEDUP_SERVICES_PORT"
    [ "$base" -lt 31000 ] || die "no free block of ports; set DEDUP_SERVICES_PORT"
    use_base $((base + 100))
  done
  echo "$base" >"$data/base"
}

# identity PID prints the process ID, the start time of the process and the machine's boot ID, which together
# tell the process from a later one with the same ID. It fails if the process has exited.
identity() {
  local stat
  stat=$(cat "/proc/$1/stat" 2>/dev/null) || return 1
  # shellcheck disable=SC2086 # the fields after the command's name, which may hold spaces
  set -- "$1" ${stat##*) }
  [ "$2" != Z ] || return 1
  echo "$1 ${21} $(cat /proc/sys/kernel/random/boot_id)"
}

alive() {
  local kept pid
  kept=$(cat "$data/$1/pid" 2>/dev/null) || return 1
  pid=${kept%% *}
  [[ $pid =~ ^[0-9]+$ ]] && [ "$(identity "$pid")" = "$kept" ]
}

all_alive() {
  local member
  for member in $(members "$1"); do alive "$member" || return 1; done
}

# any_alive [SERVICE...] reports whether a process of these services is running. The default is all services.
any_alive() {
  local service member
  for service in "${@:-${services[@]}}"; do
    for member in $(members "$service"); do
      ! alive "$member" || return 0
    done
  done
  return 1
}

# launch NAME COMMAND... runs a server that outlives this script.
launch() {
  local name=$1
  shift
  say "starting $name"
  (cd "$data/$name" && exec setsid "$@" "${server_options[@]}" </dev/null >out.log 2>&1 9>&-) &
  identity $! >"$data/$name/pid" || true # if the server has already exited, await reports that
}

# stop NAME... ends these servers side by side, by force after stop_timeout seconds.
stop() {
  local name until=$((SECONDS + ${stop_timeout:-20}))
  for name in "$@"; do
    alive "$name" || continue
    say "stopping $name"
    case $name in
      postgres) kill -INT "$(pid_of "$name")" ;; # After SIGTERM it would wait for its clients to leave.
      *) kill "$(pid_of "$name")" ;;
    esac
  done
  for name in "$@"; do
    while alive "$name" && [ $SECONDS -lt $until ]; do sleep 0.1; done
    ! alive "$name" || kill -9 "$(pid_of "$name")"
    rm -f "$data/$name/pid"
  done
}

pid_of() { cut -d ' ' -f 1 "$data/$1/pid"; }

# await SERVICE waits until the service works. If it does not, await prints the end of its logs and exits.
await() {
  local service=$1 member until=$((SECONDS + start_timeout))
  until works "$service"; do
    if ! all_alive "$service" || [ $SECONDS -ge $until ]; then
      say "$service does not work; the end of its logs:"
      for member in $(members "$service"); do
        tail -n 25 "$data/$member"/{out,server}.log >&2 2>/dev/null || true
      done
      exit 1
    fi
    sleep 0.5
  done
}

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# install_packages PACKAGE... installs packages of the distribution. Without arguments it does nothing.
install_packages() {
  [ $# -gt 0 ] || return 0
  say "installing $*"
  logged apt as_root apt-get update -qq
  logged apt as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}

install_missing() {
  local missing=()
  command -v redis-server >/dev/null || missing+=(redis-server)
  command -v redis-cli >/dev/null || missing+=(redis-tools)
  command -v mariadbd >/dev/null || missing+=(mariadb-server-core)
  command -v mariadb >/dev/null || missing+=(mariadb-client-core)
  if ! command -v chromedriver >/dev/null; then
    # Ubuntu's package only installs a snap, which fails in a container.
    if grep -qis ubuntu /etc/os-release; then
      say "the browser tests will fail without chromedriver in PATH; try 'snap install chromium' and" \
        "'snap alias chromium.chromedriver chromedriver'"
    else
      missing+=(chromium chromium-driver)
    fi
  fi
  install_packages "${missing[@]}"
}

# unpack_packages FOLDER PACKAGE... replaces the folder with the files of these packages of the distribution.
unpack_packages() {
  local folder=$1 file
  rm -rf "$folder"
  mkdir "$folder"
  (cd "$folder" && logged apt apt-get download "${@:2}")
  for file in "$folder"/*.deb; do dpkg -x "$file" "$folder"; done
  rm "$folder"/*.deb
}

# fetch_prometheus unpacks the distribution's package. Installing it would start a server.
fetch_prometheus() {
  local part=$prometheus.part packages=(prometheus)
  [ ! -d "$prometheus" ] || return 0
  say "fetching Prometheus (about 30 MB, once)"
  logged apt as_root apt-get update -qq
  [ -z "$(apt-cache show promtool 2>/dev/null)" ] || packages+=(promtool) # a package of its own from Debian 13 on
  unpack_packages "$part" "${packages[@]}"
  mv "$part/usr/bin" "$prometheus"
  rm -r "$part"
}

# logged LOG COMMAND... shows what the command printed only if it fails.
logged() {
  local log=$data/$1.log
  shift
  "$@" >"$log" 2>&1 && return
  tail -n 20 "$log" >&2
  die "failed: $*"
}

# download WHAT COMMAND... is like logged, but a failure has its own exit code. The last line then names the download
# and quotes the first error of the command.
download() {
  local reason
  (logged download "${@:2}") && return
  reason=$(grep -m 1 -E 'ERROR|does not exist|nothing provides|critical' "$data/download.log") ||
    reason=$(tail -n 1 "$data/download.log")
  reason=$(sed -E 's/\x1b\[[0-9;]*m//g; s/^ +//' <<<"$reason") # Maven writes color codes even in batch mode.
  unavailable "cannot download $1: ${reason:0:300}"
}

# fetch installs and downloads the missing servers. It takes a file lock that is held until the script ends, so that
# two sets of servers cannot choose the same ports.
fetch() {
  mkdir -p "$data"
  exec 9>"$downloads/lock"
  flock -w 600 9 || die "another 'services.sh up' has been running for ten minutes"
  if [ -n "$entry" ]; then
    fetch_entry
    return
  fi
  install_missing
  fetch_rocketmq "$open_lib"
  fetch_rocketmq "$managed_lib"
  fetch_jars "$kafka_lib" kafka.xml
  fetch_rabbitmq
  fetch_postgres
  fetch_prometheus
}

up() {
  local service member first
  fetch
  choose_base
  for service in "${services[@]}"; do
    for first in $(prerequisite "$service"); do await "$first"; done
    reset_if_stopped "$service"
    for member in $(members "$service"); do
      mkdir -p "$data/$member"
      alive "$member" || start "$service" "$member"
    done
  done
  for service in "${services[@]}"; do await "$service"; done
  for service in "${services[@]}"; do say "up: $service $(addresses "$service")"; done
}

down() {
  [ -d "$data" ] || return 0
  exec 9>"$downloads/lock"
  flock -w 600 9 || die "a 'services.sh up' has been running for ten minutes"
  # The sentinels stop before the Redis master, so that they do not start a failover during the shutdown.
  stop kafka rabbitmq proxy5 broker broker{4,5}-{a,b} sentinel-{1,2,3} mariadb mysql pgbouncer
  stop epmd namesrv namesrv{4,5} replica master cluster-{1,2,3} redis postgres
}

alone() {
  services=(mariadb mysql postgres redis) data=$downloads/alone server_options=("${@:2}")
  unset DEDUP_SERVICES_PORT # that block of ports belongs to the main set of servers
  if [ $# = 0 ]; then
    stop "${services[@]}"
    rm -rf "$data"
    return
  fi
  [[ " ${services[*]} " == *" $1 "* ]] || die "alone: got $1, want one of ${services[*]}"
  mkdir -p "$data/$1"
  choose_base # before the server stops, so that it keeps its port
  stop_timeout=$start_timeout stop "$1"
  start "$1" "$1"
  await "$1"
  echo "$(addresses "$1") $(version_of "$1" | cut -d ' ' -f 2)"
}

status() {
  local service failed=0
  known_base
  for service in "${services[@]}"; do
    if ! any_alive "$service"; then
      echo "$service: not running"
      failed=1
    elif all_alive "$service" && works "$service"; then
      echo "$service: works, $(addresses "$service"), pid $(pids "$service")"
    else
      echo "$service: runs but does not work, see $data for $(members "$service")"
      failed=1
    fi
  done
  return $failed
}

pids() {
  local member
  for member in $(members "$1"); do pid_of "$member"; done | paste -s -d ' '
}

# variables_of SERVICE prints the variables through which tests find the service, as NAME=VALUE without the prefix.
variables_of() {
  case $1 in
    redis | namesrv | kafka | rabbitmq | mariadb | pgbouncer) echo "${1^^}=$(addresses "$1")" ;;
    cluster) echo "REDIS_CLUSTER=$(addresses "$1")" ;;
    sentinel) printf '%s\n' "REDIS_SENTINEL=$(addresses "$1")" "REDIS_MASTER=$master_name" ;;
    broker) printf 'JAVA=%q\nJAVA_JARS=%q\n' "$(find_java)" "$open_lib" ;;
    namesrv4 | namesrv5) echo "ROCKETMQ$(cluster_of "$1")=$(addresses "$1")" ;;
    proxy5) echo "ROCKETMQ5_PROXY=$(addresses "$1")" ;;
    postgres) printf 'POSTGRES=%s\nPOSTGRES_BIN=%q\n' "$(addresses "$1")" "$(postgres_bin)" ;;
    mysql) printf 'MYSQL=%s\nMYSQL_HOME=%q\n' "$(addresses "$1")" "$conda_prefix" ;;
  esac
}

print_env() {
  local service
  known_base
  any_alive || die "nothing runs; start it with scripts/services.sh up"
  for service in "${services[@]}"; do variables_of "$service"; done | sed 's/^/export DEDUP_TEST_/'
  [ "${1:-}" != strict ] || echo "export DEDUP_TEST_STRICT=1"
  case $entry in
    '') printf 'export DEDUP_TEST_PROMETHEUS=%q\n' "$prometheus" ;;
    redis-* | valkey-*) printf 'export PATH=%q\n' "$PATH" ;; # for servers that tests start
  esac
}

# version_of SERVICE prints the product and its version. It prints nothing for name servers, sentinels and the like.
version_of() {
  case $1 in
    redis) redis-server --version | sed -E 's/ server v=([0-9.]+).*/ \1/' ;;
    broker*) lib_of "$1" | sed 's/.*-/RocketMQ /' ;;
    kafka) echo "Kafka ${kafka_lib##*-}" ;;
    rabbitmq) rabbitmq_home | sed 's/.*-/RabbitMQ /' ;;
    mariadb) echo "MariaDB $(sql_version "$mariadb_port" | cut -d - -f 1)" ;;
    postgres) echo "PostgreSQL $(postgres_version "$postgres_port")" ;;
    pgbouncer) [ -n "$entry" ] || "$pgbouncer" --version | sed -n 1p ;;
    mysql) echo "MySQL $(sql_version "$mysql_port" | cut -d - -f 1)" ;;
  esac
}

versions() {
  local service
  known_base
  any_alive || die "nothing runs; start it with scripts/services.sh up"
  for service in "${services[@]}"; do version_of "$service"; done | sort -u
}

case ${1:-} in
  up | fetch | down | status | versions) "$1" ;;
  alone) "$@" ;;
  env) print_env "${2:-}" ;;
  *) sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' "${BASH_SOURCE[0]}" >&2; exit 2 ;;
esac
