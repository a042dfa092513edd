#!/bin/sh
# A hook for `skein scale run`, for machines that are named after their slots (db-1, db-2, ...) and have skein.service.
# MACHINES is their number. systemd keeps the data directory of a stopped server, and restarts one that crashes.
#
# To start and stop cloud instances instead, change these two functions. Never terminate an instance or delete its disk.
start() { on "$1" systemctl enable --now skein; }
stop() { on "$1" systemctl disable --now skein; }

on() {
  host=$1
  shift
  ssh -n -o BatchMode=yes -o ConnectTimeout=5 -o ServerAliveInterval=10 "$host" sudo "$@"
}

for number in "${MACHINES-}" "${SKEIN_SERVERS-}" "${SKEIN_FIRST_SLOT-}"; do
  case $number in '' | *[!0-9]*)
    echo "usage: MACHINES=NUMBER skein scale run $0" >&2
    exit 2
    ;;
  esac
done

# One unreachable machine must not hold up the others. The exit code makes `skein scale` repeat the round.
status=0
fail() {
  echo "$1" >&2
  status=1
}

slot=0
while [ "$slot" -lt "$MACHINES" ]; do
  name=$SKEIN_SLOT_PREFIX$((SKEIN_FIRST_SLOT + slot))
  if [ "$slot" -lt "$SKEIN_SERVERS" ]; then
    start "$name" || fail "could not start $name"
  elif [ "${SKEIN_GROW_ONLY-}" != 1 ]; then
    stop "$name" || fail "could not stop $name"
  fi
  slot=$((slot + 1))
done
[ "$SKEIN_SERVERS" -le "$MACHINES" ] || fail "the cluster wants $SKEIN_SERVERS servers, but MACHINES is $MACHINES"
exit "$status"
