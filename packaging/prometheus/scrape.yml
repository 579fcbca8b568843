# Discovers redfleet agents and proxies through Consul. Copy the jobs into prometheus.yml or, with Prometheus 2.43
# or later, list a copy of this file under scrape_config_files. Fill in the addresses of your coordinators.
scrape_configs:
  - job_name: redfleet-agent
    # The agent sets the instance label of each series.
    honor_labels: true
    # If the daemons have https = true, add to each job: tls_config: {ca_file: /etc/prometheus/redfleet-ca.pem}
    consul_sd_configs: &consul
      - server: 127.0.0.1:8500
        # With ACLs, a token with the rule policy = "read" for service_prefix "", node_prefix "" and agent_prefix "":
        # authorization: {credentials_file: /etc/prometheus/consul.token}
    relabel_configs:
      # All services on a node point to the same agent, and identical targets are scraped once.
      # Do not copy group-specific labels from a service, or the targets would differ.
      - source_labels: [__meta_consul_service_metadata_fleet, __meta_consul_service_metadata_node, __meta_consul_service_metadata_metrics]
        regex: .+;.+;https?://.+/metrics
        action: keep
      - source_labels: [__meta_consul_service_metadata_metrics]
        regex: https?://(.+)/metrics
        target_label: __address__
      - source_labels: [__meta_consul_service_metadata_metrics]
        regex: (https?)://.+
        target_label: __scheme__
      - regex: __meta_consul_service_metadata_(fleet|node)
        action: labelmap
    metric_relabel_configs:
      # redis_exporter dashboards filter by namespace. Sentinels have few of those metrics, so they get a separate one.
      - source_labels: [kind, fleet, group]
        regex: redis;(.+);(.+)
        target_label: namespace
        replacement: $1/$2
      - source_labels: [kind, fleet, group]
        regex: sentinel;(.+);(.+)
        target_label: namespace
        replacement: $1/$2/sentinels

  - job_name: redfleet-proxy
    honor_labels: true
    consul_sd_configs: *consul
    relabel_configs:
      - source_labels: [__meta_consul_service_metadata_fleet, __meta_consul_service_metadata_proxy, __meta_consul_service_metadata_ready]
        regex: .+;.+;http://.+/ready
        action: keep
      - source_labels: [__meta_consul_service_metadata_ready]
        regex: http://(.+)/ready
        target_label: __address__
      - regex: __meta_consul_service_metadata_(fleet|proxy)
        action: labelmap
      - source_labels: [proxy]
        target_label: node

  - job_name: redfleet-coordinator
    honor_labels: true
    static_configs:
      - targets: ["10.0.0.11:6483", "10.0.0.12:6483", "10.0.0.13:6483"]
