# Copies a PostgreSQL service that runs in the Swarm, and keeps the copy current until
# `pgswarm cutover shop`. See docs/manual/import.md.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata:
  name: shop
spec:
  postgres: { version: 17, database: shop, owner: shop }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
  bootstrap:
    import:
      secret: shop-source # contains postgresql://shop:PASSWORD@db/shop
      network: shop_default
      follow: true
  endpoint:
    # The endpoint takes over the name once the old service has been removed.
    networks: [{ name: shop_default, aliases: [db] }]
