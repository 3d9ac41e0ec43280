# Says as much as one cluster file can; later versions read the same in it.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  image: registry.example.com/pgswarm:1
  postgres:
    version: 17
    parameters: { max_connections: 100, summarize_wal: on, jit: true }
    hba: [host app app 192.0.2.0/24 scram-sha-256]
    database: shop
    owner: clerk
  network: { subnet: 10.0.204.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5433 }
    - { name: pg2, node: { id: 0123456789abcdefghijklmno } }
    - { name: pg3, node: { labels: { rack: c } }, replication: streaming }
    - name: late
      node: { hostname: n4 }
      replication: archive
      hotStandby: true
      applyDelay: 1h
  bootstrap:
    restore:
      from: old-orders
      server: pg1
      backup: 20261121T171459Z
      target: { time: 2026-11-21T17:14:59Z, exclusive: true, timeline: latest }
  replication: { synchronous: { mode: first, number: 1, durability: required } }
  switchover: { maxLag: 32MB, timeout: 20s }
  update: { primary: supervised }
  failover:
    mode: automatic
    ttl: 4s
    maxLag: 1MB
    delay: 1s
    priorities: { pg2: 200 }
    failback: auto
    failbackAfter: 10m
  archive: { compression: lz4, timeout: 1m }
  deletionPolicy: delete
  backup:
    retention: { keep: 7, maxAge: 14d }
    drill: { schedule: 0 4 * * 0, timeZone: Europe/Berlin, query: select 1, server: pg2 }
    schedules:
      - { name: nightly, schedule: 0 2 * * *, timeZone: Europe/Berlin, method: base, server: pg2 }
      - { name: hourly, schedule: 0 * * * *, incremental: true, suspend: true }
