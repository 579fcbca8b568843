# The jobs of scrape.yml without Consul service discovery. Fill in the addresses of your nodes.
scrape_configs:
  - job_name: redfleet-agent
    # The agent sets the instance label of each series.
    honor_labels: true
    static_configs:
      # These labels identify the node in "up" even while its agent is down.
      - {targets: ["10.0.0.11:6480"], labels: {fleet: shop, node: n1}}
      - {targets: ["10.0.0.12:6480"], labels: {fleet: shop, node: n2}}
      - {targets: ["10.0.0.13:6480"], labels: {fleet: shop, node: n3}}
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
    static_configs:
      - {targets: ["10.0.0.11:6481"], labels: {fleet: shop, node: n1, proxy: n1}}
      - {targets: ["10.0.0.12:6481"], labels: {fleet: shop, node: n2, proxy: n2}}
      - {targets: ["10.0.0.13:6481"], labels: {fleet: shop, node: n3, proxy: n3}}

  - job_name: redfleet-coordinator
    honor_labels: true
    static_configs:
      - targets: ["10.0.0.11:6483", "10.0.0.12:6483", "10.0.0.13:6483"]
