#!/usr/bin/env bash
# The real servers behind the integration tests: RocketMQ in two clusters; Redis as a single server, as a cluster of
# three masters, and as a master with a replica under three sentinels; MariaDB and PostgreSQL with a database "dedup";
# PgBouncer; Kafka. Prometheus and Chromium are only installed: tests start their own. All come from the
# distribution's packages or from the official Maven artifacts.
#
# Each RocketMQ cluster has its own name server. The open cluster is one broker without access control. Cluster 5
# is RocketMQ 5 with ACL 2.0, and cluster 4 of the version matrix is RocketMQ 4 with ACL 1.0. These two have the
# masters broker-a and broker-b and the administrator rootadmin with the secret adminsecret1. They create no topic
# or group automatically. services/broker-b.conf explains how a test triggers retention.
#
#   services.sh up [NAME...]             install what is missing, start what is not running, wait until it works
#   services.sh fetch [NAME...]          only install what is missing; exit 69 if that is not possible
#   services.sh down [NAME...]           stop what "up" started, and nothing else
#   services.sh restart PROCESS          stop one process, such as proxy5 or broker5-a, and then do "up"
#   services.sh status [NAME...]         show what runs; exit 1 unless everything works
#   services.sh stopped [NAME...]        print the names of the servers that are not running
#   services.sh env [strict] [NAME...]   print the export lines of the started servers; strict: a missing one fails
#   services.sh versions [NAME...]       print the version of each server, such as "MariaDB 10.11.14"
#   services.sh tools                    install what the full tier of tests needs besides servers, such as gcc
#   services.sh alone [SERVER OPTION...]
#                              for benchmarks: start or restart a separate mariadb, mysql, postgres or redis with more
#                              options, and print its address and version; without SERVER, stop and delete them
#
# Without names, a command applies to all of these: redis, redis-cluster, redis-sentinel, rocketmq (the open cluster),
# rocketmq-acl (cluster 5), kafka, mariadb, postgres, pgbouncer, prometheus and chromium. On systems other
# than Debian and Ubuntu, redis, mariadb and postgres work if they are installed, and on Linux also rocketmq.
#
# Set DEDUP_SERVICES_ENTRY to an entry of scripts/matrix.sh, such as mysql-8.4, to apply a command to the servers of
# that entry instead. They run alongside the others.
#
# The servers write only to .services/ in this tree, and listen on loopback. Their ports start at
# DEDUP_SERVICES_PORT (name server +0, broker +9 +11 +12, Redis +20, cluster +30 to +35, master and
# replica +40 +41, sentinels +42 to +44, MariaDB +50, MySQL +51, SQL nodes +52 to +54, PostgreSQL +55,
# PgBouncer +56, Galera +57 to +59 and +62 to +64, Kafka +60 +61, RocketMQ 4 +70 to +78, RocketMQ 5 +80 to +88, its
# proxy +90 +91), or at the first free block from 21000 if that is not set. Servers that are already there are
# never touched.
set -euo pipefail
if [ "$(uname)" = Linux ]; then export LC_ALL=C.UTF-8; else export LC_ALL=C; fi

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
conf=$root/scripts/services
downloads=$root/.services
data=$downloads # contains a folder for each process
server_options=() # more options for the server that "alone" starts
prometheus=$downloads/prometheus
start_timeout=${DEDUP_SERVICES_START_TIMEOUT:-180} # seconds that a server may take to start

servers=(redis redis-cluster redis-sentinel rocketmq rocketmq-acl kafka mariadb postgres pgbouncer
  prometheus chromium)

# A server consists of services. They start in this order, and concurrently unless "prerequisite" says otherwise.
services=(redis cluster sentinel namesrv namesrv5 broker5 broker kafka postgres mariadb pgbouncer)

say() { printf 'services: %s\n' "$*" >&2; }
die() { say "$@"; exit 1; }
unavailable() { say "$@"; exit 69; } # EX_UNAVAILABLE of sysexits.h

# shellcheck source=scripts/services/packages.sh
. "$conf/packages.sh"
# shellcheck source=scripts/services/redis.sh
. "$conf/redis.sh"
# shellcheck source=scripts/services/rocketmq.sh
. "$conf/rocketmq.sh"
# shellcheck source=scripts/services/kafka.sh
. "$conf/kafka.sh"
# shellcheck source=scripts/services/mysql.sh
. "$conf/mysql.sh"
# shellcheck source=scripts/services/postgres.sh
. "$conf/postgres.sh"
# shellcheck source=scripts/services/clusters.sh
. "$conf/clusters.sh"
# shellcheck source=scripts/services/entry.sh
. "$conf/entry.sh"

entry=${DEDUP_SERVICES_ENTRY:-}
[ -z "$entry" ] || select_entry "$entry"

# server_of SERVICE prints the name under which the command line selects the service.
server_of() {
  case $1 in
    cluster | sentinel) echo "redis-$1" ;;
    namesrv | broker) echo rocketmq ;;
    namesrv? | broker? | proxy?) echo rocketmq-acl ;;
    *) echo "$1" ;;
  esac
}

# select_servers [NAME...] limits the command to these servers.
select_servers() {
  local name
  [ $# -gt 0 ] || return 0
  [ -z "$entry" ] || die "cannot use '$*' with the entry $entry; omit the names or unset DEDUP_SERVICES_ENTRY"
  for name in "$@"; do
    [[ " ${servers[*]} " == *" $name "* ]] || die "unknown server '$name'; must be one of: ${servers[*]}"
  done
  servers=("$@")
}

is_selected() { [ -n "$entry" ] || [[ " ${servers[*]} " == *" $1 "* ]]; }

# selected [SERVICE...] prints the given services that belong to a selected server. The default is all services.
selected() {
  local service
  [ $# -gt 0 ] || set -- "${services[@]}"
  for service in "$@"; do
    ! is_selected "$(server_of "$service")" || echo "$service"
  done
}

use_base() {
  base=$1 namesrv_port=$1 broker_port=$(($1 + 11)) redis_port=$(($1 + 20))
  mariadb_port=$(($1 + 50)) mysql_port=$(($1 + 51))
  kafka_port=$(($1 + 60)) namesrv4_port=$(($1 + 70)) namesrv5_port=$(($1 + 80)) proxy5_port=$(($1 + 90))
  postgres_port=$(($1 + 55)) pgbouncer_port=$(($1 + 56))
}

# ports SERVICE prints the ports that clients of the service connect to.
ports() {
  case $1 in
    cluster) seq $((base + 30)) $((base + 32)) ;;
    sentinel) seq $((base + 42)) $((base + 44)) ;;
    galera | group) seq $((base + 52)) $((base + 54)) ;;
    oceanbase) echo "$mysql_port" ;;
    # A broker also takes the port two below its own and the port above.
    broker4) printf '%s\n' $((namesrv4_port + 3)) $((namesrv4_port + 7)) ;;
    broker5) printf '%s\n' $((namesrv5_port + 3)) $((namesrv5_port + 7)) ;;
    *) local port=$1_port; echo "${!port}" ;;
  esac
}

addresses() { ports "$1" | sed 's/^/127.0.0.1:/' | paste -s -d , -; }

# members SERVICE prints the names of the service's processes. Each process has a data folder of that name.
members() {
  case $1 in
    cluster | galera | group) echo "$1"-{1,2,3} ;;
    oceanbase) echo seekdb relay ;;
    sentinel) echo master replica sentinel-{1,2,3} ;;
    broker4 | broker5) echo "$1"-{a,b} ;;
    *) echo "$1" ;;
  esac
}

# prerequisite SERVICE prints the service that must work before this one starts. A broker registers when it
# starts and then only every ten seconds. The proxy exits if it cannot create its own topic on a broker.
prerequisite() {
  case $1 in
    broker*) echo "namesrv$(cluster_of "$1")" ;;
    proxy5) if [ "$proxy_mode" = local ]; then echo namesrv5; else echo broker5; fi ;;
    pgbouncer) echo postgres ;;
  esac
}

# Services that differ only in a final digit share their start_ and works_ functions.
start() { "start_${1%[0-9]}" "$2"; }
works() { "works_${1%[0-9]}" "$1"; }

# reset_if_stopped SERVICE deletes the data of a service with several processes if none of them is running,
# so that the service starts from scratch. A proxy, which may hold a broker's data, is reset with its name server.
reset_if_stopped() {
  local member
  case $1 in
    cluster | sentinel | broker4 | broker5 | galera | group | oceanbase) ! any_alive "$1" || return 0 ;;
    namesrv5) ! any_alive namesrv5 proxy5 || return 0; set -- proxy5 ;;
    *) return 0 ;;
  esac
  for member in $(members "$1"); do rm -rf "${data:?}/$member"; done
}

listening() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# within SECONDS COMMAND... kills the command if it takes longer. macOS has no program "timeout".
within() {
  local pid until=$((SECONDS + $1))
  "${@:2}" <&0 &
  pid=$!
  while kill -0 $pid 2>/dev/null; do
    [ $SECONDS -le $until ] || kill -9 $pid
    sleep 0.02
  done
  wait $pid
}

block_is_free() {
  local offset
  for offset in 0 9 11 12 20 {30..35} {40..44} {50..64} {70..78} {80..88} 90 91; do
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
    [ -z "${DEDUP_SERVICES_PORT:-}" ] || die "a port from $base to $((base + 91)) is in use; change DEDUP_SERVICES_PORT"
    [ "$base" -lt 31000 ] || die "no free block of ports; set DEDUP_SERVICES_PORT"
    use_base $((base + 100))
  done
  echo "$base" >"$data/base"
}

# identity PID prints the process ID, the start time of the process and the machine's boot ID, which together
# distinguish the process from a later one with the same ID. It fails if the process has exited.
identity() {
  local stat
  if [ "$(uname)" != Linux ]; then
    stat=$(TZ=UTC ps -o state= -o lstart= -p "$1" | tr -s ' ') && [[ $stat != Z* ]] && echo "$1 ${stat#* }"
    return
  fi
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
  [ $# -gt 0 ] || set -- "${services[@]}"
  for service in "$@"; do
    for member in $(members "$service"); do
      ! alive "$member" || return 0
    done
  done
  return 1
}

# launch NAME COMMAND... runs a server that outlives this script. It does so from a separate process group, so that
# Ctrl-C cannot come between starting the server and saving its process ID.
launch() {
  local name=$1
  shift
  say "starting $name"
  [ ${#server_options[@]} = 0 ] || set -- "$@" "${server_options[@]}"
  ! installed setsid || set -- setsid "$@"
  set -m
  (
    set +m
    cd "$data/$name"
    "$@" </dev/null >out.log 2>&1 9>&- &
    identity $! >pid || true # if the server has already exited, await reports that
  ) &
  set +m
  wait $!
}

# stop NAME... stops these servers concurrently, and kills them after stop_timeout seconds.
stop() {
  local name until=$((SECONDS + ${stop_timeout:-20}))
  for name in "$@"; do
    alive "$name" || continue
    say "stopping $name"
    case $name in
      postgres) kill -INT "$(pid_of "$name")" ;; # After SIGTERM it would wait for its clients to leave.
      *) kill "$(pid_of "$name")" ;;
    esac || true # It may have just exited.
  done
  for name in "$@"; do
    while alive "$name"; do
      [ $SECONDS -lt $until ] || kill -9 "$(pid_of "$name")" || break
      sleep 0.1
    done
    rm -f "$data/$name/pid"
  done
}

pid_of() { cut -d ' ' -f 1 "$data/$1/pid"; }

# await SERVICE waits until the service is healthy. If it never is, await prints the end of its logs and exits.
await() {
  local service=$1 member until=$((SECONDS + start_timeout))
  until works "$service"; do
    if ! all_alive "$service" || [ $SECONDS -ge $until ]; then
      say "last log lines of $service:"
      for member in $(members "$service"); do
        tail -n 25 "$data/$member"/{out,server}.log >&2 2>/dev/null || true
      done
      die "$service is not healthy. If its data is corrupt or from another version, delete its folder in $data."
    fi
    sleep 0.5
  done
}

fetch_chromium() {
  # Ubuntu's package only installs a snap, which fails in a container.
  if ! installed chromedriver && grep -qis ubuntu /etc/os-release; then
    say "the browser tests will fail without chromedriver in PATH; try 'snap install chromium' and" \
      "'snap alias chromium.chromedriver chromedriver'"
    return
  fi
  installed chromedriver || install_packages chromium chromium-driver
}

# fetch_prometheus unpacks the distribution's package. Installing it would start a server.
fetch_prometheus() {
  local part=$prometheus.part packages=(prometheus)
  [ ! -d "$prometheus" ] || return 0
  prepare_apt prometheus
  say "fetching Prometheus (about 30 MB, once)"
  [ -z "$(apt-cache show promtool 2>/dev/null)" ] || packages+=(promtool) # a separate package since Debian 13
  unpack_packages "$part" "${packages[@]}"
  mv "$part/usr/bin" "$prometheus"
  rm -r "$part"
}

# lock takes a file lock that is held until the script ends, so that two sets of servers cannot choose the same ports.
# macOS has no flock, and runs only one set.
lock() {
  exec 9>"$downloads/lock"
  ! installed flock || flock -w 600 9 || die "another services.sh has been running for ten minutes"
}

# fetch installs and downloads the missing servers.
fetch() {
  local server
  mkdir -p "$data"
  lock
  if [ -n "$entry" ]; then
    fetch_entry
    return
  fi
  for server in "${servers[@]}"; do
    case $server in
      redis*) fetch_redis ;;
      rocketmq) fetch_rocketmq "$open_lib" ;;
      rocketmq-acl) fetch_rocketmq "$managed_lib" ;;
      kafka) fetch_jars "$kafka_lib" kafka.xml ;;
      *) "fetch_$server" ;;
    esac
  done
}

up() {
  local service member first
  ! is_selected pgbouncer || servers+=(postgres)
  fetch
  choose_base
  for service in $(selected); do
    for first in $(prerequisite "$service"); do await "$first"; done
    reset_if_stopped "$service"
    for member in $(members "$service"); do
      mkdir -p "$data/$member"
      alive "$member" || start "$service" "$member"
    done
  done
  for service in $(selected); do await "$service"; done
  for service in $(selected); do say "up: $service $(addresses "$service")"; done
}

# stop_selected SERVICE... stops the given services that belong to a selected server.
stop_selected() {
  local service
  # shellcheck disable=SC2046 # one word for each process
  stop $(for service in $(selected "$@"); do members "$service"; done)
}

down() {
  [ -d "$data" ] || return 0
  lock
  # The sentinels stop before the Redis master, so that they do not start a failover during the shutdown.
  ! is_selected redis-sentinel || stop sentinel-{1,2,3}
  stop_selected kafka proxy5 broker broker{4,5} mariadb mysql galera group oceanbase pgbouncer
  stop_selected namesrv namesrv{4,5} sentinel cluster redis postgres
}

restart() {
  alive "$1" || die "restart: '$1' is not a running process with a folder in $data"
  stop "$1"
  up
}

stopped() {
  local service
  for service in $(selected); do any_alive "$service" || server_of "$service"; done | sort -u
}

alone() {
  services=(mariadb mysql postgres redis) data=$downloads/alone server_options=("${@:2}")
  unset DEDUP_SERVICES_PORT # that block of ports belongs to the main set of servers
  if [ $# = 0 ]; then
    stop "${services[@]}"
    rm -rf "$data"
    return
  fi
  [[ " ${services[*]} " == *" $1 "* ]] || die "alone: unknown server $1; must be one of ${services[*]}"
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
  for service in $(selected); do
    if ! any_alive "$service"; then
      echo "$service: not running"
      failed=1
    elif all_alive "$service" && works "$service"; then
      echo "$service: works, $(addresses "$service"), pid $(pids "$service")"
    else
      echo "$service: running but not healthy, see $data for $(members "$service")"
      failed=1
    fi
  done
  return $failed
}

pids() {
  local member
  for member in $(members "$1"); do pid_of "$member"; done | paste -s -d ' ' -
}

# variables_of SERVICE prints the variables through which tests find the service, as NAME=VALUE without the prefix.
variables_of() {
  case $1 in
    redis | namesrv | kafka | mariadb | pgbouncer | galera | oceanbase)
      echo "$1=$(addresses "$1")" | tr '[:lower:]' '[:upper:]' ;;
    group) echo "GROUP_REPLICATION=$(addresses "$1")" ;;
    cluster) echo "REDIS_CLUSTER=$(addresses "$1")" ;;
    sentinel) printf '%s\n' "REDIS_SENTINEL=$(addresses "$1")" "REDIS_MASTER=$master_name" ;;
    broker) printf 'JAVA=%q\nJAVA_JARS=%q\n' "$(find_java)" "$open_lib" ;;
    namesrv4 | namesrv5) echo "ROCKETMQ$(cluster_of "$1")=$(addresses "$1")" ;;
    proxy5) printf '%s\n' "ROCKETMQ5_PROXY=$(addresses "$1")" "ROCKETMQ5_GRPC=127.0.0.1:$((proxy5_port + 1))" ;;
    postgres) printf 'POSTGRES=%s\nPOSTGRES_BIN=%q\n' "$(addresses "$1")" "$(postgres_bin)" ;;
    mysql) printf 'MYSQL=%s\nMYSQL_HOME=%q\n' "$(addresses "$1")" "$conda_prefix" ;;
  esac
}

# was_started SERVICE reports whether "up" has started the service and "down" has not stopped it. It may have crashed.
was_started() { [ -e "$data/$(members "$1" | cut -d ' ' -f 1)/pid" ]; }

print_env() {
  local service strict=''
  if [ "${1:-}" = strict ]; then
    strict=yes
    shift
  fi
  select_servers "$@"
  known_base
  any_alive || die "no servers are running; start them with scripts/services.sh up"
  for service in $(selected); do
    ! was_started "$service" || variables_of "$service"
  done | sed 's/^/export DEDUP_TEST_/'
  [ -z "$strict" ] || echo "export DEDUP_TEST_STRICT=1"
  if [ -z "$entry" ] && is_selected prometheus && [ -d "$prometheus" ]; then
    printf 'export DEDUP_TEST_PROMETHEUS=%q\n' "$prometheus"
  fi
  # Tests also start Redis and MariaDB servers of their own.
  [[ $(command -v redis-server mariadbd) != *"$downloads"/* ]] || printf 'export PATH=%q\n' "$PATH"
}

# version_of SERVICE prints the product and its version. It prints nothing for name servers, sentinels and the like.
version_of() {
  case $1 in
    redis) redis-server --version | sed -E 's/ server v=([0-9.]+).*/ \1/' ;;
    broker*) lib_of "$1" | sed 's/.*-/RocketMQ /' ;;
    proxy5) [ "$proxy_mode" != local ] || echo "RocketMQ ${managed_lib##*-} in local mode" ;;
    kafka) echo "Kafka ${kafka_lib##*-}" ;;
    mariadb) echo "MariaDB $(sql_version "$mariadb_port" | cut -d - -f 1)" ;;
    postgres) echo "PostgreSQL $(postgres_version "$postgres_port")" ;;
    pgbouncer) [ -n "$entry" ] || "$pgbouncer" --version | sed -n 1p ;;
    mysql) echo "MySQL $(sql_version "$mysql_port" | cut -d - -f 1)" ;;
    galera) echo "Galera ${entry#*-} on MariaDB $(sql_version "$(node_port 1)" | cut -d - -f 1)" ;;
    group) echo "Group Replication on MySQL $(sql_version "$(node_port 1)")" ;;
    oceanbase) echo "OceanBase seekdb $(sql_version "$mysql_port" | sed 's/.*-v//')" ;;
  esac
}

versions() {
  local service
  known_base
  any_alive || die "no servers are running; start them with scripts/services.sh up"
  for service in $(selected); do version_of "$service"; done | sort -u
}

case ${1:-} in
  up | fetch | down | status | stopped | versions) select_servers "${@:2}"; "$1" ;;
  tools) mkdir -p "$data"; fetch_tools ;;
  restart) restart "${2:-}" ;;
  alone) "$@" ;;
  env) print_env "${@:2}" ;;
  *) sed -n '2,/^set /{/^#/s/^# \{0,1\}//p;}' "${BASH_SOURCE[0]}" >&2; exit 2 ;;
esac
