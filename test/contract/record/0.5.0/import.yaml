apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres: { version: 18, database: shop, owner: clerk }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  endpoint: { pooling: none }
  tls: { names: [db.example.com] }
  bootstrap:
    import:
      secret: old-shop
      network: legacy
      databases: [shop]
      excludeSchemas: [audit]
      excludeExtensions: [citext]
      changeReplicaIdentity: true
      locale: de-DE
      follow: true
      jobs: 4
