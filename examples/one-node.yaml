# Two servers on one node, for trying pgswarm on a laptop. This cannot survive a node failure.
#
# The servers run on the node with the label `pgswarm=here`. Add the label first:
#
#   docker node update --label-add pgswarm=here $(docker info --format '{{.Swarm.NodeID}}')
#
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata:
  name: trial
spec:
  postgres:
    version: 17
  network:
    subnet: 10.0.202.0/24
  primary: pg1
  servers:
    # Servers on the same node need different ports.
    - { name: pg1, node: { labels: { pgswarm: here } }, port: 5432 }
    - { name: pg2, node: { labels: { pgswarm: here } }, port: 5433 }
