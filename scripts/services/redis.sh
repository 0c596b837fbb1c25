# shellcheck shell=bash disable=SC2154 # services.sh sets what is not set here
# The Redis servers of services.sh, which reads this file: how each is started and what "works" means.
#
# The cluster and the sentinel setup are rebuilt when none of their processes runs, so that they always start in
# the same state: a third of the slots on each node, the master on its usual port. A single process that has
# exited restarts with its data, and the health check waits until it has rejoined the others.

master_name=records

PATH=$PATH:$downloads/bin

# fetch_redis avoids the package redis-server, which enables a service. The program itself is in redis-tools under the
# name redis-check-rdb, and acts as the server when it is called redis-server.
fetch_redis() {
  ! installed redis-server || return 0
  installed redis-check-rdb || install_packages redis-tools
  mkdir -p "$downloads/bin"
  ln -sf "$(command -v redis-check-rdb)" "$downloads/bin/redis-server"
}

cli() { within 3 redis-cli -p "$@" 2>/dev/null; }

# redis_conf MEMBER PORT writes a server's own copy of the configuration file, because a sentinel makes
# the server rewrite that file, and the change must not end up in the repository.
redis_conf() {
  { cat "$conf/redis.conf"; printf 'port %s\ndir "%s"\n' "$2" "$data/$1"; } >"$data/$1/redis.conf"
}

start_redis() {
  redis_conf redis "$redis_port"
  launch redis redis-server "$data/redis/redis.conf"
}

works_redis() {
  local reply
  { printf 'PING\r\n' >&3 && read -r -t 3 reply <&3; } 2>/dev/null 3<>"/dev/tcp/127.0.0.1/$redis_port" &&
    [[ $reply == +PONG* ]]
}

# start_cluster MEMBER starts a cluster node. At the first start it writes a nodes.conf that lists all three
# nodes and their slots, so that the cluster need not be created with commands. Without a shard ID, Valkey leaves the
# node itself out of CLUSTER SHARDS, which go-redis uses since 9.24.
start_cluster() {
  local n=${1#cluster-} i line slots=('' 0-5460 5461-10922 10923-16383)
  if [ ! -e "$data/$1/redis.conf" ]; then
    redis_conf "$1" $((base + 29 + n))
    printf 'cluster-enabled yes\ncluster-port %s\ncluster-node-timeout 5000\n' $((base + 32 + n)) \
      >>"$data/$1/redis.conf"
    for i in 1 2 3; do
      line=master
      [ "$i" != "$n" ] || line=myself,master
      printf '%040d 127.0.0.1:%s@%s,,shard-id=%040d %s - 0 0 %s connected %s\n' \
        "$i" $((base + 29 + i)) $((base + 32 + i)) "$i" "$line" "$i" "${slots[i]}"
    done >"$data/$1/nodes.conf"
    echo 'vars currentEpoch 3 lastVoteEpoch 0' >>"$data/$1/nodes.conf"
  fi
  launch "$1" redis-server "$data/$1/redis.conf"
}

works_cluster() {
  local port
  for port in $(ports cluster); do
    [[ $(cli "$port" cluster info) == *cluster_state:ok* ]] || return 1
  done
}

start_sentinel() {
  local master=$((base + 40)) replica=$((base + 41)) file=$data/$1/redis.conf
  if [ ! -e "$file" ]; then
    case $1 in
      master) redis_conf "$1" $master ;;
      replica) redis_conf "$1" $replica && echo "replicaof 127.0.0.1 $master" >>"$file" ;;
      *) sentinel_conf $((base + 41 + ${1#sentinel-})) $master $replica >"$file" ;;
    esac
  fi
  case $1 in
    master | replica) launch "$1" redis-server "$file" ;;
    *) launch "$1" redis-server "$file" --sentinel ;;
  esac
}

# sentinel_conf PORT MASTER REPLICA prints a sentinel's configuration. It names the replica, because
# discovering the replica through the master takes a while.
sentinel_conf() {
  cat <<END
bind 127.0.0.1
port $1
sentinel monitor $master_name 127.0.0.1 $2 2
sentinel known-replica $master_name 127.0.0.1 $3
sentinel down-after-milliseconds $master_name 5000
sentinel failover-timeout $master_name 10000
END
}

# works_sentinel checks that every sentinel sees the other two, and that the master has a connected replica.
works_sentinel() {
  local port master
  for port in $(ports sentinel); do
    [[ $(cli "$port" sentinel ckquorum $master_name) == 'OK 3 '* ]] || return 1
    master=$(cli "$port" sentinel get-master-addr-by-name $master_name | tail -n 1)
    [[ $(cli "$master" info replication) == *role:master*state=online* ]] || return 1
  done
}
