# shellcheck shell=bash disable=SC2154 # services.sh sets what is not set here
# The SQL servers of services.sh, which reads this file: MariaDB from the distribution, and the MariaDB or MySQL of an
# entry of the version matrix. How each is started, and what "works" means.

# mariadbd is in /usr/sbin, which by default is only on root's PATH.
PATH=$PATH:/usr/sbin
unset MYSQL_PWD # It is meant for the user's own server.

fetch_mariadb() { installed mariadbd mariadb || install_packages mariadb-server-core mariadb-client-core; }

# fetch_debian_mariadb unpacks the entry's MariaDB from the release of Debian that has it, together with that release's
# libraries. conda-forge has no MariaDB server. apt gets its own lists, so the system's packages stay as they are.
fetch_debian_mariadb() {
  local part=$conda_prefix.part keys=/usr/share/keyrings/debian-archive-keyring.gpg file
  installed mariadb || install_packages mariadb-client-core
  [ ! -d "$conda_prefix" ] || return 0
  [ "$entry" = mariadb-11.8 ] || unavailable "cannot download $entry: the only version of MariaDB is mariadb-11.8"
  [ -e $keys ] || install_packages debian-archive-keyring
  say "fetching $entry (about 35 MB, once)"
  rm -rf "$part"
  mkdir -p "$part"/{bin,apt/{lists,archives}/partial}
  echo "deb [signed-by=$keys] http://deb.debian.org/debian trixie main" >"$part/apt/sources.list"
  local apt=(apt-get -qq -o Dir::Etc::SourceList="$part/apt/sources.list" -o Dir::Etc::SourceParts=-
    -o Dir::State="$part/apt" -o Dir::State::Status=/dev/null -o Dir::Cache="$part/apt" -o Debug::NoLocking=1)
  download 'the package list of Debian 13' "${apt[@]}" update --error-on=any
  download "$entry" "${apt[@]}" install --download-only --no-install-recommends mariadb-server-core
  (cd "$part/apt/archives" && download "$entry" "${apt[@]}" download mariadb-client-core) # for my_print_defaults
  for file in "$part"/apt/archives/*.deb; do dpkg -x "$file" "$part"; done
  rm -r "$part/apt"
  for file in sbin/mariadbd bin/{my_print_defaults,resolveip}; do use_own_libraries "$part" $file; done
  ln -s ../usr/sbin/mariadbd "$part/bin"
  printf '#!/usr/bin/env bash\nexec %q "$@" --basedir=%q\n' "$conda_prefix/usr"{/bin/mariadb-install-db,} \
    >"$part/bin/mariadb-install-db"
  chmod +x "$part/bin/mariadb-install-db"
  mv "$part" "$conda_prefix"
}

# use_own_libraries FOLDER PROGRAM replaces FOLDER/usr/PROGRAM with a script that runs it with the entry's C library,
# which can be newer than the system's.
use_own_libraries() {
  local program=$1/usr/$2 loader=("$1"/usr/lib/*/ld-linux*)
  loader=("${loader[0]/#"$1"/"$conda_prefix"}")
  mv "$program" "$program.real"
  printf '#!/usr/bin/env bash\nexec %q --library-path %q %q "$@"\n' \
    "${loader[0]}" "${loader[0]%/*}" "$conda_prefix/usr/$2.real" >"$program"
  chmod +x "$program"
}

# MySQL and MariaDB refuse to run as root unless they get --user=root.
sql_user() { [ "$(id -u)" != 0 ] || echo --user=root; }

# launch_sql NAME PORT COMMAND... starts an SQL server whose root user has no password. It listens only on TCP,
# since the path of a Unix socket is limited to 107 bytes. Commits are durable, as they must be in production.
launch_sql() {
  local name=$1 port=$2
  shift 2
  # A node cannot join a group if its binary log has a transaction that the group does not know.
  printf '%s\n' 'SET sql_log_bin = 0;' 'CREATE DATABASE IF NOT EXISTS dedup;' >"$data/$name/init.sql"
  # shellcheck disable=SC2046 # an empty result must not become an argument
  launch "$name" "$@" --bind-address=127.0.0.1 --port="$port" --socket= --skip-name-resolve $(sql_user) \
    --datadir="$data/$name/data" --tmpdir="$data/$name" --secure-file-priv="$data/$name" \
    --init-file="$data/$name/init.sql" --innodb-flush-log-at-trx-commit=1 --performance-schema=OFF \
    --max-connections=500
}

# initialize_mariadb NAME creates the data folder of a server.
initialize_mariadb() {
  local part=$data/$1/data.part
  [ ! -d "$data/$1/data" ] || return 0
  rm -rf "$part"
  # The path is relative, because mariadb-install-db cannot handle a space in it.
  # shellcheck disable=SC2046 # an empty result must not become an argument
  (cd "$data/$1" && logged mariadb-install mariadb-install-db --no-defaults --datadir=./data.part $(sql_user) \
    --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve)
  mv "$part" "$data/$1/data"
}

start_mariadb() {
  initialize_mariadb mariadb
  launch_sql mariadb "$mariadb_port" mariadbd --no-defaults
}

# initialize_mysql COMMAND... creates the empty data folder that this script and the tests copy for each new server.
# MySQL 5.7 and later versions have different options for a small redo log; "loose" lets each ignore the other one.
initialize_mysql() {
  local part=$conda_prefix/data.part
  [ ! -d "$conda_prefix/data" ] || return 0
  rm -rf "$part"
  echo "RENAME USER root@localhost TO root@'127.0.0.1';" >"$conda_prefix/init.sql" # names are not resolved
  # shellcheck disable=SC2046 # an empty result must not become an argument
  logged mysql-install "$@" --initialize-insecure --datadir="$part" --init-file="$conda_prefix/init.sql" $(sql_user) \
    --loose-innodb-log-file-size=8M --loose-innodb-redo-log-capacity=8M
  mv "$part" "$conda_prefix/data"
}

# launch_mysql NAME PORT starts a server of the entry's version of MySQL.
launch_mysql() {
  local part=$data/$1/data.part
  local mysqld=("$conda_prefix/bin/mysqld" --no-defaults --lc-messages-dir="$conda_prefix/share/mysql")
  installed mariadb || install_packages mariadb-client-core
  initialize_mysql "${mysqld[@]}"
  if [ ! -d "$data/$1/data" ]; then
    rm -rf "$part"
    cp -r "$conda_prefix/data" "$part"
    rm "$part/auto.cnf" # It has the server's UUID, which must be unique in a group.
    mv "$part" "$data/$1/data"
  fi
  launch_sql "$1" "$2" "${mysqld[@]}" --loose-mysqlx=OFF
}

start_mysql() {
  [[ $entry == mysql-* ]] || die 'set DEDUP_SERVICES_ENTRY to a version of MySQL, such as mysql-8.4'
  launch_mysql mysql "$mysql_port"
}

# sql PORT STATEMENTS [DATABASE] prints the rows of the result. Newer clients require TLS unless they get --skip-ssl.
sql() {
  within "${sql_timeout:-5}" mariadb --no-defaults --protocol=tcp --host=127.0.0.1 --port="$1" --user=root --skip-ssl \
    --batch --skip-column-names --execute="$2" "${@:3}"
}

# sql_version PORT prints the server's version, and fails until the database "dedup" exists.
sql_version() { sql "$1" 'SELECT VERSION()' dedup 2>/dev/null; }

works_mariadb() { [[ $(sql_version "$mariadb_port") == *-MariaDB* ]]; }

works_mysql() { [[ $(sql_version "$mysql_port") == "${entry#*-}"* ]]; }
