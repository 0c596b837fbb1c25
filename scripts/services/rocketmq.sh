# shellcheck shell=bash disable=SC2154 # services.sh sets what is not set here
# The RocketMQ servers of services.sh, which reads this file: how each is started and what "works"
# means.
#
# There are three clusters. The digit in a service's name identifies its cluster: namesrv and broker are
# the open one, namesrv4 and broker4 are cluster 4, and namesrv5, broker5 and proxy5 are cluster 5.

# The open cluster has the version that package rmqtest imitates. With its settings, a 5.5.0 broker also keeps a core
# busy in TransactionalOpBatchService.
open_lib=$downloads/rocketmq-5.3.3
managed_lib=$downloads/rocketmq-5.5.0 # of the clusters with access control
loopback=$downloads/loopback.so
proxy_mode=cluster # In local mode, the process proxy5 also runs broker-a, and cluster 5 has no other broker.

# cluster_of NAME prints 4 or 5 for a service or a member of those clusters, and nothing for the open one.
cluster_of() { echo "${1//[^45]/}"; }

# lib_of NAME prints the folder with the jars of a service or a member.
lib_of() { if [ -z "$(cluster_of "$1")" ]; then echo "$open_lib"; else echo "$managed_lib"; fi; }

# find_java prints the java of the first JDK that RocketMQ 5 runs on. The tests need more than a
# runtime: they run the source of the Java client's program.
find_java() {
  local java version
  for java in ${JAVA_HOME:+"$JAVA_HOME/bin/java"} "$(command -v java || true)" /usr/lib/jvm/*/bin/java; do
    [ -x "$java" ] || continue
    [ -x "${java%/*}/javac" ] || continue
    version=$("$java" -version 2>&1) || continue
    [[ ! $version =~ \"(1[1-9]|[2-9][0-9])[.\"-] ]] || { echo "$java"; return; }
  done
  return 1
}

# fetch_jars FOLDER POM [MAVEN-OPTION...] downloads the dependencies of a POM. FOLDER appears only when complete.
# Without -U, Maven would remember a failed download for a day.
fetch_jars() {
  find_java >/dev/null || install_packages default-jdk-headless
  [ ! -d "$1" ] || return 0
  installed mvn || install_packages maven
  say "fetching ${1##*/} (up to 100 MB, once)"
  rm -rf "$1.part"
  download "${1##*/} with Maven" \
    mvn -q -B -U -f "$conf/$2" "${@:3}" dependency:copy-dependencies -DoutputDirectory="$1.part"
  mv "$1.part" "$1"
}

# fetch_rocketmq FOLDER [MAVEN-OPTION...] downloads the version in the name of FOLDER, and installs what it needs.
fetch_rocketmq() {
  [ "$(uname)" = Linux ] || unavailable 'this script starts RocketMQ only on Linux, where it can keep it on loopback'
  [ "$(df -P "$downloads" | awk 'NR == 2 { print $5 + 0 }')" -le 90 ] ||
    unavailable 'RocketMQ rejects messages on a disk that is more than 90 % full; free some space'
  install_c_compiler
  fetch_jars "$1" rocketmq.xml "-Drocketmq.version=${1##*-}" "${@:2}"
  [ -e "$loopback" ] || logged gcc gcc -shared -fPIC -o "$loopback" "$conf/loopback.c"
}

# launch_java MEMBER HEAP CLASS ARGUMENT...: user.home is where RocketMQ keeps its store and its logs.
launch_java() {
  local folder=$data/$1 program flags=(-XX:-UsePerfData)
  # Only the open cluster carries enough load to gain from the optimizing compiler.
  [ -z "$(cluster_of "$1")" ] || flags+=(-XX:TieredStopAtLevel=1 -Xms32m)
  # RocketMQ 4 ignores rmq.logback.configurationFile and reads these files.
  mkdir -p "$folder/conf"
  for program in namesrv broker tools; do cp "$conf/logback.xml" "$folder/conf/logback_$program.xml"; done
  ln -sf "$loopback" "$folder" # LD_PRELOAD cannot name a path with a space.
  # Each broker thread that stores a message keeps a direct buffer of 4 MB, and the default limit is the heap's size.
  launch "$1" env LD_PRELOAD=./loopback.so "$(find_java)" "-Xmx$2" -Xss512k -XX:+UseSerialGC "${flags[@]}" \
    -XX:MaxDirectMemorySize=1g \
    --add-exports=java.base/jdk.internal.ref=ALL-UNNAMED --add-opens=java.base/java.nio=ALL-UNNAMED \
    --add-opens=java.base/sun.nio.ch=ALL-UNNAMED --add-opens=java.base/java.lang=ALL-UNNAMED \
    -Djava.net.preferIPv4Stack=true "-Duser.home=$folder" "-Drocketmq.home.dir=$folder" \
    "-Drmq.logback.configurationFile=$conf/logback.xml" -cp "$(lib_of "$1")/*" "${@:3}"
}

start_namesrv() {
  local file=$data/$1/namesrv.conf
  { cat "$conf/namesrv.conf"; echo "listenPort=$(ports "$1")"; } >"$file"
  launch_java "$1" 128m org.apache.rocketmq.namesrv.NamesrvStartup -c "$file"
}

# configure_broker MEMBER joins several files of settings. Of two lines for one setting, the later one counts.
configure_broker() {
  local cluster name=broker-a port parts=(broker.conf)
  cluster=$(cluster_of "$1")
  port=$(ports "broker$cluster" | sed -n 1p)
  if [ -n "$cluster" ]; then
    parts+=(broker-managed.conf "broker$cluster.conf")
    mkdir -p "$data/$1/conf"
    cp "$conf/tools.yml" "$data/$1/conf"
  fi
  [ "$cluster" != 4 ] || cp "$conf/plain_acl.yml" "$data/$1/conf"
  [[ $1 != *-b ]] || name=broker-b port=$(ports "broker$cluster" | sed -n 2p) parts+=(broker-b.conf)
  {
    (cd "$conf" && cat "${parts[@]}")
    printf 'brokerName=%s\nlistenPort=%s\nnamesrvAddr=%s\n' "$name" "$port" "$(addresses "namesrv$cluster")"
  } >"$data/$1/broker.conf"
}

start_broker() {
  local heap=512m
  [ -z "$(cluster_of "$1")" ] || heap=256m
  configure_broker "$1"
  launch_java "$1" $heap org.apache.rocketmq.broker.BrokerStartup -c "$data/$1/broker.conf"
}

# start_proxy serves offsets to remoting clients only in cluster mode. The proxy's caches last one second, so that it
# soon sees the topics and accounts that a test creates.
start_proxy() {
  local file=$data/$1/proxy.json heap=256m flags=(-pm "$proxy_mode" -n "$(addresses namesrv5)")
  sed "s/REMOTING_PORT/$proxy5_port/; s/GRPC_PORT/$((proxy5_port + 1))/" "$conf/proxy.json" >"$file"
  if [ "$proxy_mode" = local ]; then
    configure_broker "$1"
    heap=512m flags+=(-bc "$data/$1/broker.conf")
  fi
  launch_java "$1" $heap org.apache.rocketmq.proxy.ProxyStartup -pc "$file" "${flags[@]}"
}

bytes() { printf '\\x%02x' $(($1 >> 24 & 255)) $(($1 >> 16 & 255)) $(($1 >> 8 & 255)) $(($1 & 255)); }

# ask PORT CODE FIELDS [BODY] sends one command of RocketMQ's own protocol (total length, header
# length, JSON header, body) and prints the reply without its lengths.
ask() {
  local body=${4:-} header length
  header='{"code":'$2',"language":"OTHER","version":453,"opaque":1,"flag":0,"extFields":{'$3'}}'
  {
    printf '%b%s%s' "$(bytes $((4 + ${#header} + ${#body})))$(bytes ${#header})" "$header" "$body" >&3
    length=$(within 3 head -c 4 <&3 | od -An -tu1 | awk 'NF == 4 { print (($1 * 256 + $2) * 256 + $3) * 256 + $4 }')
    within 3 head -c "${length:?no reply}" <&3 | tr -d '\0'
  } 2>/dev/null 3<>"/dev/tcp/127.0.0.1/$1"
}

succeeds() { [[ $(ask "$@" || true) == *'"code":0,'* ]]; }

# rejects PORT CODE FIELDS reports whether the server responds to an unsigned request with an error.
rejects() { [[ $(ask "$@" || true) =~ \"code\":[1-9] ]]; }

# Request 106 lists the brokers.
works_namesrv() { succeeds "$(ports "$1")" 106 ''; }

works_broker() { if [ "$1" = broker ]; then works_open_broker; else works_managed_brokers "$1"; fi; }

# works_open_broker sends a message (request 10) to a topic that the broker creates, and asks the name server for
# the topic's route (105). The name server has the route only after the broker has registered.
works_open_broker() {
  local topic=services-probe
  succeeds "$broker_port" 10 '"producerGroup":"services","topic":"'$topic'","defaultTopic":"TBW102",
    "defaultTopicQueueNums":"1","queueId":"0","sysFlag":"0","bornTimestamp":"'"$(date +%s)"'000","flag":"0",
    "properties":"","reconsumeTimes":"0","unitMode":"false","batch":"false"' probe &&
    succeeds "$namesrv_port" 105 '"topic":"'$topic'"'
}

# works_managed_brokers SERVICE checks that the name server lists both brokers (request 106), and that each
# broker rejects an unsigned request for its settings (26).
works_managed_brokers() {
  local known port
  known=$(ask "$(ports "namesrv$(cluster_of "$1")")" 106 '') || return 1
  for port in $(ports "$1"); do
    [[ $known == *"127.0.0.1:$port"* ]] && rejects "$port" 26 '' || return 1
  done
}

# works_proxy checks that the proxy rejects an unsigned request (105) for the route of an existing topic. In local
# mode, it does so before its broker has registered with the name server.
works_proxy() {
  [[ $(ask "$(ports namesrv5)" 106 '' || true) == *broker-a* ]] && rejects "$proxy5_port" 105 '"topic":"dedup-test"'
}
