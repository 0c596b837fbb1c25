# shellcheck shell=bash disable=SC2154 # services.sh sets what is not set here
# The RabbitMQ node of services.sh, which reads this file, and epmd, the port mapper that an Erlang node needs.

rabbitmq_files=$downloads/rabbitmq-packages
erlang=$rabbitmq_files/usr/lib/erlang

# fetch_rabbitmq unpacks the distribution's packages. Installing them would start RabbitMQ and epmd on all addresses.
# Erlang needs no libraries besides those of apt and Redis.
fetch_rabbitmq() {
  local part=$rabbitmq_files.part packages
  [ ! -d "$rabbitmq_files" ] || return 0
  prepare_apt rabbitmq-server
  fetch_redis
  say "fetching RabbitMQ (about 35 MB, once)"
  mapfile -t packages < <(apt-cache depends --recurse --important rabbitmq-server | grep -x 'erlang-[a-z0-9-]*')
  unpack_packages "$part" rabbitmq-server "${packages[@]}"
  # shellcheck disable=SC2016 # Debian's script has a fixed path, and must read the variable instead.
  sed -i -E 's/^( *ROOTDIR=).*/\1$ERL_ROOTDIR/' "$part/usr/lib/erlang/bin/erl"
  mv "$part" "$rabbitmq_files"
}

rabbitmq_home() { echo "$rabbitmq_files"/usr/lib/rabbitmq/lib/rabbitmq_server-*; }

start_epmd() { launch epmd "$erlang"/erts-*/bin/epmd -address 127.0.0.1 -port "$epmd_port"; }

works_epmd() { listening "$epmd_port"; }

start_rabbitmq() {
  local folder=$data/rabbitmq
  # These flags also reach the short-lived nodes that RabbitMQ starts. The last three switch off busy waiting.
  local flags='-start_epmd false -kernel inet_dist_use_interface {127,0,0,1} +sbwt none +sbwtdcpu none +sbwtdio none'
  # The server checks consumer_timeout twice a second, and sends a dead letter that no queue took again after 15 s.
  local timers='-rabbit channel_tick_interval 500 -rabbit dead_letter_worker_publisher_confirm_timeout 15000'
  rm -rf "$folder/data" # No test needs the old queues.
  {
    cat "$conf/rabbitmq.conf"
    echo "listeners.tcp.default = 127.0.0.1:$rabbitmq_port"
  } >"$folder/rabbitmq.conf"
  # With RABBITMQ_ALLOW_INPUT, the start script replaces itself with the server, so that "down" knows the right process.
  launch rabbitmq env -i LC_ALL="$LC_ALL" HOME="$folder" PATH="$erlang/bin:$PATH" \
    ERL_ROOTDIR="$erlang" ERL_AFLAGS="$flags" ERL_EPMD_PORT="$epmd_port" \
    RABBITMQ_ALLOW_INPUT=1 RABBITMQ_SERVER_START_ARGS=-noinput \
    RABBITMQ_NODENAME=dedup@localhost RABBITMQ_DIST_PORT=$((rabbitmq_port + 1)) \
    RABBITMQ_CONF_ENV_FILE="$folder/none" RABBITMQ_ADVANCED_CONFIG_FILE="$folder/none.config" \
    RABBITMQ_CONFIG_FILE="$folder/rabbitmq.conf" RABBITMQ_CONFIG_FILES="$folder/none" \
    RABBITMQ_ENABLED_PLUGINS_FILE="$folder/plugins" RABBITMQ_PLUGINS_DIR="$(rabbitmq_home)/plugins" \
    RABBITMQ_MNESIA_BASE="$folder/data" RABBITMQ_LOG_BASE="$folder" RABBITMQ_LOGS=- \
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="$timers" \
    "$(rabbitmq_home)/sbin/rabbitmq-server"
}

# works_rabbitmq sends the header of AMQP 0-9-1. The reply must begin with a method frame (type 1) on channel 0.
works_rabbitmq() {
  local reply
  reply=$({
    printf 'AMQP\x00\x00\x09\x01' >&3
    within 3 head -c 3 <&3 | od -An -tu1 | tr -s ' '
  } 2>/dev/null 3<>"/dev/tcp/127.0.0.1/$rabbitmq_port") || return 1
  [ "$reply" = ' 1 0 0' ]
}
