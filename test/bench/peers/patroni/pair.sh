#!/bin/bash
# Runs three etcd members and two Patroni members with default settings, plus pg_rewind so that a
# failed primary can rejoin. Each Patroni is restarted unless its marker file (lost1 or lost2) exists.
set -euo pipefail
data=/var/lib/pgswarm/data
export PGPASSWORD=$BENCH_PASSWORD

primary() { # 1 or 2
  local n
  for n in 1 2; do
    [ "$(psql -h 127.0.0.1 -p 543$n -U postgres -Atc 'select pg_is_in_recovery()' 2> /dev/null)" != f ] || echo $n
  done
}
case ${1:-} in
  switchover)
    from=$(primary)
    exec patronictl -c $data/patroni1.yml switchover bench --leader "p$from" --candidate "p$((3 - from))" --force
    ;;
  kill) # Kill the primary's Patroni and PostgreSQL together, to simulate a node failure.
    n=$(primary)
    postmaster=$(head -n 1 "$data/p$n/postmaster.pid")
    touch "$data/lost$n"
    pkill -9 -f "patroni .*[p]atroni$n.yml"
    children=$(pgrep -P "$postmaster")
    kill -9 "$postmaster"
    # Some child processes may already have exited.
    # shellcheck disable=SC2086
    kill -9 $children 2> /dev/null || true
    exit
    ;;
  back) exec rm $data/lost[12] ;;
esac

members=''
for n in 1 2 3; do members+="${members:+,}e$n=http://127.0.0.1:1238$n"; done
for n in 1 2 3; do
  etcd --name "e$n" --data-dir "$data/e$n" --initial-cluster "$members" --log-level error \
    --listen-peer-urls "http://127.0.0.1:1238$n" --initial-advertise-peer-urls "http://127.0.0.1:1238$n" \
    --listen-client-urls "http://127.0.0.1:1237$n" --advertise-client-urls "http://127.0.0.1:1237$n" &
done
for n in 1 2; do
  cat > "$data/patroni$n.yml" << YAML
scope: bench
name: p$n
restapi: { listen: '127.0.0.1:800$n', connect_address: '127.0.0.1:800$n' }
etcd3: { hosts: ['127.0.0.1:12371', '127.0.0.1:12372', '127.0.0.1:12373'] }
bootstrap:
  dcs:
    { ttl: 30, loop_wait: 10, retry_timeout: 10, postgresql: { use_pg_rewind: true } }
  initdb: [{ encoding: UTF8 }, data-checksums]
  pg_hba:
    - host replication replicator 127.0.0.1/32 scram-sha-256
    - host all all all scram-sha-256
postgresql:
  listen: '0.0.0.0:543$n'
  connect_address: '127.0.0.1:543$n'
  data_dir: $data/p$n
  bin_dir: $(dirname "$(ls -d /usr/lib/postgresql/*/bin/postgres | tail -n 1)")
  pgpass: $data/pgpass$n
  authentication:
    superuser: { username: postgres, password: '$BENCH_PASSWORD' }
    replication: { username: replicator, password: '$BENCH_PASSWORD' }
  parameters: { unix_socket_directories: /tmp }
YAML
  while true; do
    [ -e "$data/lost$n" ] || patroni "$data/patroni$n.yml" || true
    sleep 0.2
  done &
done
wait -n
