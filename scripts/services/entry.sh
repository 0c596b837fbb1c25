# shellcheck shell=bash disable=SC2034,SC2154 # this file shares its variables with services.sh
# The servers of the version matrix for services.sh, which reads this file. An entry is named PRODUCT-VERSION.
# RocketMQ comes from the official Maven artifacts, and MySQL, PostgreSQL, Redis and Valkey come from conda-forge.
# mysql.sh has MariaDB, and clusters.sh has Galera, Group Replication and OceanBase.

# select_entry ENTRY replaces the usual services with the entry's, which get their own folder and ports.
select_entry() {
  local products='mariadb|mysql|group-replication|oceanbase|redis|valkey|rocketmq|proxy|grpc|grpc-local'
  [[ $1 =~ ^(($products)-[0-9]+\.|postgres-|galera-)[0-9]+(\.[0-9]+)*$ ]] ||
    die "invalid entry '$1'; must be one of $products|postgres|galera with a version, such as mysql-8.4"
  data=$downloads/matrix/$1
  conda_prefix=$downloads/${1/group-replication/mysql}
  PATH=$conda_prefix/bin:$PATH
  unset DEDUP_SERVICES_PORT # that block of ports belongs to the usual services
  case $1 in
    mariadb-*) services=(mariadb) ;;
    mysql-*) services=(mysql) ;;
    galera-* | group-* | oceanbase-*) services=("${1%%-*}") ;;
    postgres-*) services=(postgres pgbouncer) ;;
    redis-* | valkey-*) services=(redis cluster sentinel) ;;
    rocketmq-4.*) services=(namesrv4 broker4) managed_lib=$downloads/$1 ;;
    rocketmq-*) services=(namesrv5 broker5) managed_lib=$downloads/$1 ;;
    grpc-local-*) services=(namesrv5 proxy5) managed_lib=$downloads/proxy-${1##*-} proxy_mode=local ;;
    proxy-* | grpc-*) services=(namesrv5 broker5 proxy5) managed_lib=$downloads/proxy-${1#*-} ;;
  esac
}

fetch_entry() {
  case $entry in
    mariadb-*) fetch_debian_mariadb ;;
    mysql-5.*) fetch_conda mysql ;;
    group-*) fetch_conda mysql-server ;;
    galera-* | oceanbase-*) "fetch_${entry%-*}" ;;
    postgres-*) fetch_conda postgresql; fetch_pgbouncer ;;
    rocketmq-*) fetch_rocketmq "$managed_lib" ;;
    proxy-* | grpc-*) fetch_rocketmq "$managed_lib" -Pproxy ;;
    *) fetch_conda "${entry%-*}-server" ;;
  esac
}

# fetch_conda PACKAGE installs the entry's version of a package. A conda environment cannot be renamed when it is
# complete, so a file marks it as complete instead.
fetch_conda() {
  [ ! -e "$conda_prefix/complete" ] || return 0
  installed micromamba ||
    unavailable 'micromamba is not in PATH; see "Installation" at https://mamba.readthedocs.io'
  say "fetching $entry (once)"
  rm -rf "$conda_prefix"
  download "$1 ${entry##*-} from conda-forge" \
    micromamba create --yes --prefix "$conda_prefix" --override-channels --channel conda-forge "$1=${entry##*-}"
  touch "$conda_prefix/complete"
}
