# Uses as many fields as one cluster file can. The other files here cover alternative settings.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  image: registry.example.com/pgswarm:1
  postgres:
    version: 17
    parameters: { max_connections: 100, summarize_wal: on, jit: true, wal_level: logical }
    hba: [host all all 192.0.2.0/24 scram-sha-256]
    allowMd5Passwords: true
    database: shop
    owner: clerk
    networkSuperuser: { passwordSecret: superuser-password }
  roles:
    - name: reports
      access: reader
      memberOf: [pg_monitor]
      attributes: [createdb, bypassrls]
      connectionLimit: 5
      settings: { work_mem: 8MB }
    - { name: feed, access: replication, passwordSecret: feed-password }
    - { name: exporter, access: dump, password: none }
    - { name: metrics, access: monitor }
  databases:
    - name: stock
      owner: reports
      extensions: [pg_trgm, hstore=1.8]
      locale: de-DE
      connectionLimit: 20
      settings: { jit: false }
    - { name: scratch }
  publications:
    - { name: prices, database: stock, tables: [public.price], publish: [insert, update] }
    - { name: sales, schemas: [sales] }
  subscriptions:
    - name: customers
      database: stock
      publications: [customers]
      from:
        hosts: ['crm1.example.com:5432', crm2.example.com]
        database: crm
        user: subscriber
        passwordSecret: crm-password
        tls: required
  network: { subnet: 10.0.204.0/24, mtu: 1400, encrypted: true }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5433 }
    - { name: pg2, node: { id: 0123456789abcdefghijklmno } }
    - { name: pg3, node: { labels: { rack: c } }, replication: streaming, upstream: pg2 }
    - { name: late, node: { hostname: n4 }, replication: archive, hotStandby: true, applyDelay: 1h }
  endpoint:
    nodes: [edge1, edge2]
    port: 6500
    readOnlyPort: 6600
    pooling: transaction
    maxClients: 500
    drainTimeout: 5s
    networks:
      - { name: backend, aliases: [db], readOnlyAliases: [db-ro] }
  tls: { mode: required, secret: orders-certificate }
  bootstrap:
    restore:
      from: orders
      remote: true
      upload: true
      lostAt: '2026-11-22T00:00:00Z'
      backup: 20261121T171459Z
      target: { time: 2026-11-21T17:14:59Z, exclusive: true, timeline: latest }
  replication: { synchronous: { mode: first, number: 1, durability: required } }
  switchover: { maxLag: 32MB, timeout: 20s }
  update:
    primary: supervised
    window: { schedule: 0 3 * * 6, timeZone: Europe/Berlin, duration: 1h }
  failover:
    mode: automatic
    ttl: 4s
    maxLag: 1MB
    delay: 1s
    priorities: { pg2: 200 }
    failback: auto
    failbackAfter: 10m
    diskTimeout: 30s
  archive:
    compression: lz4
    timeout: 1m
    remote:
      secret: orders-off-site
      maxRate: 20MB
      retention: { keep: 14, maxAge: 30d, daily: 7, weekly: 8, monthly: 12 }
      s3:
        bucket: backups
        endpoint: https://s3.example.com
        region: eu-central-1
        prefix: pg
        addressing: virtual-host
  resources:
    limits: { cpus: 4, memory: 8GB }
    reservations: { cpus: 0.5, memory: 1GB }
  ulimits: { nofile: 65536, memlock: -1 }
  logging: { driver: journald, options: { tag: orders } }
  stopGracePeriod: 5m
  deletionPolicy: delete
  backup:
    retention: { keep: 7, maxAge: 14d }
    drill:
      schedule: 0 4 * * 0
      timeZone: Europe/Berlin
      query: select true
      server: pg2
      remote: true
    schedules:
      - { name: nightly, schedule: 0 2 * * *, timeZone: Europe/Berlin, method: base, server: pg2 }
      - { name: hourly, schedule: 0 * * * *, incremental: true, suspend: true }
      - { name: weekly, schedule: 0 5 * * 0, method: dump }
