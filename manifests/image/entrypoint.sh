#!/bin/bash
# Starts pgswarm. For an instance manager, this script first locks the data volume exclusively.
#
# Swarm can start a replacement container while the old container is still using the same volume,
# and PostgreSQL's own interlock does not work across containers. The lock is held on a file
# descriptor that the instance manager and all its descendants inherit. The kernel releases the lock
# when the last of these processes exits.
set -eu

data=${PGSWARM_DATA_DIR:-/var/lib/pgswarm/data}
archive=${PGSWARM_ARCHIVE_DIR:-/var/lib/pgswarm/archive}
lock=$data/.lock

# Writes one JSON line to standard output, in pgswarm's log format.
log() {
  printf '{"level":"%s","message":"%s","path":"%s","timestamp":"%s"}\n' \
    "$1" "$2" "$lock" "$(date -u +%Y-%m-%dT%H:%M:%S.000Z)"
}

# If the volume is unusable, the instance manager starts without the lock so that it can report the
# problem. It must not start PostgreSQL while PGSWARM_VOLUME_PROBLEM is set.
report() {
  PGSWARM_VOLUME_PROBLEM=$1
  export PGSWARM_VOLUME_PROBLEM
  log error "$1"
}

# Succeeds if the host directory that is mounted at $1 is at the top level of its file system or
# Btrfs subvolume. A directory below an unmounted mount point is nested more deeply, because it
# belongs to the parent file system. See proc_pid_mountinfo(5) for the fields.
is_on_mounted_disk() {
  local root target rest result=1
  while read -r _ _ _ root target rest; do
    [ "$target" = "$1" ] || continue
    result=1
    if [[ -z ${root%/*} || $rest, == *",subvol=${root%/*},"* ]]; then result=0; fi
  done < /proc/self/mountinfo
  return $result
}

# Succeeds if the directory $1 holds no data yet and would lose its contents when the node restarts.
is_new_in_memory() {
  [[ $(stat -f -c %T "$1") == @(tmpfs|ramfs) && -z $(ls -A -I .lock "$1") ]]
}

# Redirects both volumes to a path that cannot be created, so that nothing is written to them.
refuse_disk() {
  report "${3:-No disk is mounted} at $2 (storage.$1.path). Mount the disk on the node, or set the path to its mount point."
  export PGSWARM_DATA_DIR=/unmounted/data PGSWARM_ARCHIVE_DIR=/unmounted/archive
}

# Moves the sockets, password files and other runtime files to their own tmpfs, so that PostgreSQL can
# be reconfigured and restarted while Docker's disk or /dev/shm is full. A mount at /run/pgswarm,
# which a server with a read-only root file system has, is kept.
move_runtime_files_to_memory() {
  local run=/run/pgswarm memory=/run/pgswarm-memory
  if [ -n "${PGSWARM_RUN_DIR:-}" ] || [ ! -w "$memory" ]; then return; fi
  install -d -m 0700 "$memory/run" "$memory/keys"
  # Subscriptions store the path of their password file, so it must not change.
  [ -e /dev/shm/pgswarm ] || ln -s "$memory/keys" /dev/shm/pgswarm
  if [ ! -w /run ] || mountpoint -q "$run"; then return; fi
  rm -rf "$run"
  ln -s "$memory/run" "$run"
}

# Swarm starts a container only once. After `docker restart`, it would neither update nor stop this one,
# which would keep the volume from its replacement. The tasks that have started are therefore listed in
# the lock file, after the block that the disk probe overwrites.
exit_if_restarted() {
  [ -n "${PGSWARM_TASK:-}" ] || return 0
  if grep -qaxF "$PGSWARM_TASK" "$lock"; then
    log error "This container cannot be restarted, because its Swarm task has ended. Swarm starts a new container instead."
    exit 1
  fi
  local size='>4096'
  [ -z "$(find "$lock" -size +64k)" ] || size=4096
  { truncate -s "$size" "$lock" && printf '\n%s\n' "$PGSWARM_TASK" >> "$lock"; } \
    || log warn "Could not record the Swarm task in the lock file"
}

unset PGSWARM_VOLUME_PROBLEM

if [ "${1:-}" = instance ]; then
  # Each file operation on a hung volume occupies one of Node's I/O threads. With the default of
  # four, a hung archive volume would also block the workers that use other volumes.
  export UV_THREADPOOL_SIZE=${UV_THREADPOOL_SIZE:-32}
  move_runtime_files_to_memory
  # On shared storage, each server has its own directory.
  [ -z "${PGSWARM_SHARED_DIR:-}" ] || (umask 077 && mkdir -p "$data") 2> /dev/null || true
  if [ -n "${PGSWARM_DATA_DISK:-}" ] && ! is_on_mounted_disk "$data"; then
    refuse_disk data "$PGSWARM_DATA_DISK"
  elif [ -n "${PGSWARM_DATA_DISK:-}" ] && is_new_in_memory "$data"; then
    refuse_disk data "$PGSWARM_DATA_DISK" 'A tmpfs, which loses its contents when the node restarts, is mounted'
  elif [ -n "${PGSWARM_ARCHIVE_DISK:-}" ] && ! is_on_mounted_disk "$archive"; then
    refuse_disk archive "$PGSWARM_ARCHIVE_DISK"
  elif [ ! -d "$data" ]; then
    report "No data volume is mounted at $data. Mount a volume at that path."
  elif ! (: >> "$lock") 2> /dev/null; then
    owner=$(stat -c '%U (%u:%g), mode %a' "$data" 2> /dev/null || echo unknown)
    report "$data is not writable by user $(id -un) ($(id -u):$(id -g)): its owner is $owner. Run chown -R $(id -u):$(id -g) on the volume, or use a new volume."
  else
    exit_if_restarted
    # Use a high descriptor number. Node sets close-on-exec on the low descriptors that it inherits,
    # but the children of the instance manager must hold the lock too.
    exec 200>> "$lock"
    if ! flock --exclusive --nonblock 200; then
      log warn "The data volume is locked by another container; waiting for the lock"
      flock --exclusive 200
      log info "Acquired the lock on the data volume"
    fi
    PGSWARM_LOCK_FD=200
    export PGSWARM_LOCK_FD
  fi
  # The watchdog starts the instance manager, so that the container ends if the watchdog exits.
  set -- watchdog-process
fi

# Prevent child processes from gaining privileges, even if the image contains setuid programs.
exec setpriv --no-new-privs pgswarm "$@"
