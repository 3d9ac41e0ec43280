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
  primary: pg1
  servers:
    - { name: pg1, node: { labels: { pgswarm: here } } }
    - { name: pg2, node: { labels: { pgswarm: here } } }
