# Prometheus discovers the operators and the servers of all clusters automatically. It must run on
# a manager with access to the Docker socket, and be attached to `pgswarm_control`, the only
# network on which metrics are exposed. See docs/manual/monitoring.md for setup instructions.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
  # The address of your copy of pgswarm's repository, which makes the alerts link to their runbooks.
  # external_labels: { pgswarm_docs: 'https://git.example.com/pgswarm/blob/main/' }

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: pgswarm
    dockerswarm_sd_configs:
      - host: unix:///var/run/docker.sock
        role: tasks
        refresh_interval: 15s
        filters:
          - name: desired-state
            values: [running]
    relabel_configs:
      # Select operators by service name and servers by container label.
      - source_labels:
          - __meta_dockerswarm_service_name
          - __meta_dockerswarm_container_label_dev_pgswarm_server
        separator: /
        regex: (pgswarm_operator/|.*/.+)
        action: keep
      # Use each task's address on the control network, with the metrics port.
      - source_labels: [__meta_dockerswarm_network_name]
        regex: pgswarm_control
        action: keep
      - source_labels: [__address__]
        regex: (.+):\d+
        replacement: $1:7701
        target_label: __address__
      - source_labels: [__meta_dockerswarm_node_hostname]
        target_label: node
      # Keep the instance label stable when a restarted task gets a new address.
      - source_labels: [__meta_dockerswarm_service_name, node]
        separator: '@'
        target_label: instance
