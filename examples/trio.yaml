# Three servers on three nodes, with a custom database name and client access rules.
#
# One node is selected by label, so you can replace the machine without editing this file:
#
#   docker node update --label-add rack=c n3
#
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata:
  name: ledger
spec:
  postgres:
    version: 17
    database: ledger
    owner: ledger
    parameters:
      max_connections: 200
      log_min_duration_statement: 500ms
    # These pg_hba.conf rules follow pgswarm's own. By default, any address may log in with a
    # password. Connections through a published port may appear to come from the node's address.
    hba:
      - host ledger ledger all scram-sha-256
      - host all all all reject
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
    - { name: pg3, node: { labels: { rack: c } } }
  switchover:
    # Refuse a switchover if the target lags by more than this.
    maxLag: 16MB
    # Cancel the switchover and restart the old primary if write downtime exceeds this.
    timeout: 10s
