# shellcheck shell=bash disable=SC2154 # services.sh sets what is not set here
# The newest MySQL, Redis and Valkey for services.sh, which reads this file: packages of Debian's unstable
# suite, unpacked into .services. Nothing is installed, and no root is needed. They need a newer
# C library than the machine's, so that is unpacked too, and a wrapper script starts each server with it.
#
# Without them everything else works: "env" leaves their variables out. Delete .services/newest to download
# the current versions.

newest=$data/newest
newest_packages=(mysql-server-core redis-server valkey-server)
debian_keys=/usr/share/keyrings/debian-archive-keyring.gpg

has_newest() { [ -d "$newest" ]; }

# fetch_newest creates .services/newest only if the whole download succeeds. A failure is only a warning, because
# the dependencies in Debian unstable are sometimes broken, and the other servers must start all the same.
fetch_newest() {
  local mirror=${DEDUP_SERVICES_DEBIAN:-$(debian_mirror)}
  if [ -z "$mirror" ]; then
    without_newest "apt on this machine has no Debian mirror; set DEDUP_SERVICES_DEBIAN to the URL of one"
  elif [ ! -e "$debian_keys" ]; then
    without_newest "Debian's keys are missing; install the package debian-archive-keyring"
  else
    say "fetching the newest MySQL, Redis and Valkey (about 75 MB, once)"
    rm -rf "$newest.part"
    unpack_newest "$mirror" >"$data/newest.log" 2>&1 & # in an "if" it would not stop at the first error
    if wait $!; then
      mv "$newest.part" "$newest"
    else
      tail -n 20 "$data/newest.log" >&2
      without_newest "Debian's unstable suite gave no ${newest_packages[*]}: if their dependencies are broken" \
        "today, try again tomorrow, or copy .services/newest from another clone"
    fi
  fi
}

without_newest() { say "the newest MySQL, Redis and Valkey are missing, so their tests will fail or be skipped: $*"; }

# debian_mirror prints the URL of the first Debian mirror that apt uses on this machine.
debian_mirror() {
  # shellcheck disable=SC2016 # apt fills it in
  apt-get indextargets --format '$(REPO_URI)' 2>/dev/null | awk '/\/debian(\.list)?\/?$/ && !n++' || true
}

# unpack_newest MIRROR has apt believe that nothing is installed, so that it finds every library, whatever its
# name is by now. apt checks the signature of the suite, and by it the checksum of each package.
unpack_newest() {
  local part=$newest.part package
  mkdir -p "$part"/apt/{state/lists/partial,cache/archives/partial} "$part/system"
  touch "$part/apt/status"
  printf 'Types: deb\nURIs: %s\nSuites: unstable\nComponents: main\nSigned-By: %s\n' "$1" "$debian_keys" \
    >"$part/apt/debian.sources"
  unstable_apt update --error-on=any
  unstable_apt install --yes --download-only --no-install-recommends "${newest_packages[@]}"
  for package in "$part"/apt/cache/archives/*.deb; do dpkg-deb --extract "$package" "$part/system"; done
  rm -rf "$part/apt" "$part"/system/usr/share/{doc,man,locale}
  newest_program mysql/mysqld sbin/mysqld
  newest_program redis/redis-server bin/redis-server
  newest_program valkey/redis-server bin/valkey-server
  newest_program redis/redis-cli bin/redis-cli
  newest_program valkey/redis-cli bin/valkey-cli
  ln -s ../system/usr/share/mysql "$part/mysql/share"
  mkdir "$part/mysql/data"
  echo "RENAME USER root@localhost TO root@'127.0.0.1';" >"$part/mysql/init.sql" # names are not resolved
  # shellcheck disable=SC2046 # an empty result must not become an argument
  "$part/mysql/mysqld" --no-defaults --initialize-insecure --datadir="$part/mysql/data/mysql" \
    --lc-messages-dir="$part/mysql/share" --init-file="$part/mysql/init.sql" --innodb-redo-log-capacity=8M $(sql_user)
}

unstable_apt() {
  local apt=$newest.part/apt
  apt-get -q -o Dir::Etc::sourcelist="$apt/debian.sources" -o Dir::Etc::sourceparts=- -o Dir::State="$apt/state" \
    -o Dir::State::status="$apt/status" -o Dir::Cache="$apt/cache" -o APT::Sandbox::User="$(id -un)" \
    -o Acquire::AllowInsecureRepositories=false -o APT::Get::AllowUnauthenticated=false "$@"
}

# newest_program SCRIPT PROGRAM writes the script that starts a program with the unpacked libraries, not the machine's.
newest_program() {
  local script=$newest.part/$1
  mkdir -p "${script%/*}"
  cat >"$script" <<END
#!/bin/sh
root=\${0%/*}/../system/usr
for loader in "\$root"/lib/*/ld-linux*.so.*; do
  exec "\$loader" --library-path "\${loader%/*}" "\$root/$2" "\$@"
done
END
  chmod +x "$script"
}
