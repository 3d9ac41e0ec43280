#!/bin/bash
# Runs two PostgreSQL servers with repmgr's default settings. A killed server is cloned again.
set -euo pipefail
data=/var/lib/pgswarm/data
bin=$(dirname "$(ls -d /usr/lib/postgresql/*/bin/postgres | tail -n 1)")
export PATH="$PATH:$bin"

primary() { # 1 or 2
  local n
  for n in 1 2; do
    [ "$(psql -h /tmp -p 543$n -U postgres -Atc 'select pg_is_in_recovery()' 2> /dev/null)" != f ] || echo $n
  done
}
# Restarts repmgrd, which would miss a primary failure if it had not yet noticed the last role change.
daemon() {
  [ ! -e "$data/repmgrd$1.pid" ] || kill "$(cat "$data/repmgrd$1.pid")" 2> /dev/null || true
  while pgrep -f "repmgrd -f $data/repmgr$1.conf" > /dev/null; do sleep 0.1; done
  rm -f "$data/repmgrd$1.pid"
  repmgrd -f "$data/repmgr$1.conf" --pid-file "$data/repmgrd$1.pid" --daemonize >> "$data/repmgrd$1.log" 2>&1
}
clone() { # Arguments: the standby's number and the primary's number.
  repmgr -f "$data/repmgr$1.conf" -h 127.0.0.1 -p "543$2" -U repmgr -d repmgr standby clone --fast-checkpoint
  echo "port = 543$1" > "$data/p$1/own.conf"
  pg_ctl -D "$data/p$1" -l "$data/p$1.log" -w start > /dev/null
  repmgr -f "$data/repmgr$1.conf" standby register --force
}
case ${1:-} in
  switchover)
    repmgr -f "$data/repmgr$((3 - $(primary))).conf" standby switchover
    for n in 1 2; do daemon $n; done
    exit
    ;;
  kill) # Kill the primary's repmgrd and PostgreSQL together, to simulate a node failure.
    n=$(primary)
    postmaster=$(head -n 1 "$data/p$n/postmaster.pid")
    children=$(pgrep -P "$postmaster")
    kill -9 "$(cat "$data/repmgrd$n.pid")" "$postmaster"
    # Some child processes may already have exited.
    # shellcheck disable=SC2086
    kill -9 $children 2> /dev/null || true
    exit
    ;;
  back)
    n=$(primary)
    lost=$((3 - n))
    until psql -h /tmp -p "543$n" -U postgres -d repmgr -Atc "select type from repmgr.nodes where node_id = $n" | grep -q primary; do
      sleep 0.1
    done
    rm -rf "${data:?}/p$lost"
    clone "$lost" "$n"
    for n in 1 2; do daemon $n; done
    exit
    ;;
esac

# SSH to the same machine, as the same user.
ssh-keygen -q -t ed25519 -N '' -f $data/key
cp $data/key.pub $data/authorized_keys
cat > $data/sshd.conf << CONF
Port 2222
HostKey $data/key
AuthorizedKeysFile $data/authorized_keys
PidFile none
StrictModes no
UsePAM no
CONF
/usr/sbin/sshd -D -f $data/sshd.conf &

for n in 1 2; do
  cat > "$data/repmgr$n.conf" << CONF
node_id=$n
node_name='p$n'
conninfo='host=127.0.0.1 port=543$n user=repmgr dbname=repmgr connect_timeout=2'
data_directory='$data/p$n'
pg_bindir='$bin'
use_replication_slots=yes
ssh_options='-q -o ConnectTimeout=10 -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -p 2222 -i $data/key'
failover=automatic
promote_command='repmgr standby promote -f $data/repmgr$n.conf'
follow_command='repmgr standby follow -f $data/repmgr$n.conf --upstream-node-id=%n'
CONF
done

initdb -k -U postgres --auth=trust --no-instructions -D $data/p1 > /dev/null
cat >> $data/p1/postgresql.conf << CONF
include_if_exists = 'own.conf'
listen_addresses = '*'
unix_socket_directories = '/tmp'
shared_preload_libraries = 'repmgr'
wal_log_hints = on
CONF
echo "host all app all scram-sha-256" >> $data/p1/pg_hba.conf
echo 'port = 5431' > $data/p1/own.conf
pg_ctl -D $data/p1 -l $data/p1.log -w start > /dev/null
psql -h /tmp -p 5431 -U postgres -q << SQL
create role repmgr superuser login;
create database repmgr owner repmgr;
create role app login password '$BENCH_PASSWORD';
create database app owner app;
grant pg_monitor to app;
SQL
repmgr -f $data/repmgr1.conf primary register
clone 2 1
for n in 1 2; do daemon $n; done
wait -n
