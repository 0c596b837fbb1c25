#!/usr/bin/env bash
# Galera runs this script on two nodes to give the data of one, the donor, to the other, which joins. It follows the
# protocol of MariaDB's wsrep_sst_rsync, but only copies files, because both nodes are on this machine.
set -euo pipefail

bypass=''
while [ $# -gt 0 ]; do
  case $1 in
    --role) role=$2 ;;
    --address) joiner=$2 ;;
    --datadir) cd "$2" ;;
    --gtid) position=$2 ;;
    --bypass) bypass=yes ;; # The joiner has data, and Galera itself sends the rest.
  esac
  shift
done

# await_file FILE waits for the file while the node runs.
await_file() { until [ -s "$1" ]; do kill -0 $PPID; sleep 0.1; done; }

if [ "$role" = joiner ]; then
  rm -f position
  echo "ready $(basename "$(dirname "$PWD")")"
  await_file position
  cat position
  exit
fi

joiner=../../$joiner/data
if [ -z "$bypass" ]; then
  rm -f tables_flushed
  echo 'flush tables'
  await_file tables_flushed
  position=$(<tables_flushed)
  find "$joiner" -mindepth 1 -maxdepth 1 -type d -exec rm -r {} +
  cp -r -- */ ibdata1 ib_logfile0 aria_log* "$joiner"
fi
echo continue
echo "$position" >"$joiner/position"
echo "done $position"
