# The jobs of scrape.yml for a Prometheus that does not ask Consul. Put your machines' addresses in.
scrape_configs:
  - job_name: redfleet-agent
    # An agent says itself which instance a series is of.
    honor_labels: true
    static_configs:
      # With these labels "up" names the node also while its agent does not answer.
      - {targets: ["10.0.0.11:6480"], labels: {fleet: shop, node: n1}}
      - {targets: ["10.0.0.12:6480"], labels: {fleet: shop, node: n2}}
      - {targets: ["10.0.0.13:6480"], labels: {fleet: shop, node: n3}}
    metric_relabel_configs:
      # Dashboards for redis_exporter choose by namespace first. Sentinels, which have few of their figures, get their own.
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
    static_configs:
      - {targets: ["10.0.0.11:6481"], labels: {fleet: shop, node: n1, proxy: n1}}
      - {targets: ["10.0.0.12:6481"], labels: {fleet: shop, node: n2, proxy: n2}}
      - {targets: ["10.0.0.13:6481"], labels: {fleet: shop, node: n3, proxy: n3}}

  - job_name: redfleet-coordinator
    honor_labels: true
    static_configs:
      - targets: ["10.0.0.11:6483", "10.0.0.12:6483", "10.0.0.13:6483"]
