# For promtool: what takes too long on a real fleet, or is hard to bring about there.
rule_files: [../../../../packaging/prometheus/alerts.yml]
evaluation_interval: 5s
tests:
  - name: those that wait, each once although two coordinators tell
    interval: 5s
    input_series:
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c1"}', values: 1x200}
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c2"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="CheckFails", group="g1"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c2", trouble="CheckFails", group="g1"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="MastersTogether", group="g2", node="n1"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c2", trouble="MastersTogether", group="g2", node="n1"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="NotFormed", group="g3"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c2", trouble="NotFormed", group="g3"}', values: 1x200}
    promql_expr_test:
      - {eval_time: 55s, expr: &firing 'count by (alertname, fleet) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - &check {labels: '{alertname="RedfleetCheckFails", fleet="a"}', value: 1}
          - &masters {labels: '{alertname="RedfleetMastersTogether", fleet="a"}', value: 1}
      - {eval_time: 15m, expr: *firing, exp_samples: [*check, *masters, {labels: '{alertname="RedfleetNotFormed", fleet="a"}', value: 1}]}

  - name: one coordinator without Consul and one that is gone hide nothing, and a fleet without any is named
    interval: 5s
    input_series:
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c1"}', values: 0x20}
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c2"}', values: 1x20}
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c3"}', values: 1 stale}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c2", trouble="RecordsWrong"}', values: 1x20}
      - {series: 'redfleet_consul_up{fleet="b", coordinator="c1"}', values: 1 stale}
    promql_expr_test:
      - eval_time: 30s
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RedfleetRecordsWrong", fleet="a"}', value: 1}
          - {labels: '{alertname="RedfleetNoMetrics", fleet="b"}', value: 1}

  - name: a degraded Consul alerts if any coordinator detects it, but a single server or a reboot does not
    interval: 5s
    input_series:
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c1"}', values: 1x80}
      - {series: 'redfleet_consul_failure_tolerance{fleet="a", coordinator="c1"}', values: 1x80}
      - {series: 'redfleet_consul_degraded{fleet="a", coordinator="c1"}', values: 0x80}
      - {series: 'redfleet_consul_failure_tolerance{fleet="a", coordinator="c2"}', values: 0x80}
      - {series: 'redfleet_consul_degraded{fleet="a", coordinator="c2"}', values: 1x80}
      - {series: 'redfleet_consul_certificate_expiring{fleet="a", coordinator="c1"}', values: 0x80}
      - {series: 'redfleet_consul_failure_tolerance{fleet="b", coordinator="c1"}', values: 0x80}
      - {series: 'redfleet_consul_degraded{fleet="b", coordinator="c1"}', values: 0x80}
      - {series: 'redfleet_consul_certificate_expiring{fleet="b", coordinator="c1"}', values: 1x80}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RedfleetConsulDegraded", fleet="a"}', value: 1}
          - {labels: '{alertname="RedfleetConsulCertificateEnds", fleet="b"}', value: 1}

  - name: backups may fail for a while, and be late for a moment
    interval: 5s
    input_series:
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c1"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="BackupLate", group="g1"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="BackupFailing", group="g2"}', values: 1x200}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - {eval_time: 14m, expr: *firing, exp_samples: [&late {labels: '{alertname="RedfleetBackupLate", fleet="a"}', value: 1}]}
      - {eval_time: 15m, expr: *firing, exp_samples: [*late, {labels: '{alertname="RedfleetBackupFailing", fleet="a"}', value: 1}]}

  - name: a certificate may be late for a moment
    interval: 5s
    input_series:
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c1"}', values: 1x200}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="CertificateEnds", group="g1"}', values: 1x200}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="RedfleetCertificateEnds", fleet="a"}', value: 1}]}

  - name: nothing was ever scraped
    interval: 5s
    promql_expr_test:
      - {eval_time: 30s, expr: *firing, exp_samples: [{labels: '{alertname="RedfleetNoMetrics"}', value: 1}]}

  - name: a node may lack memory for a moment, but a disk's space does not return by itself
    interval: 5s
    input_series:
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c1"}', values: 1x20}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="DiskLow", group="g1", node="n1"}', values: 1x20}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="ForkMemoryLow", group="g1", node="n1"}', values: 1x20}
    promql_expr_test:
      - {eval_time: 30s, expr: *firing, exp_samples: [&disk {labels: '{alertname="RedfleetDiskLow", fleet="a"}', value: 1}]}
      - {eval_time: 70s, expr: *firing, exp_samples: [*disk, {labels: '{alertname="RedfleetForkMemoryLow", fleet="a"}', value: 1}]}

  - name: writes may wait for a change of the in-sync set, but no longer
    interval: 5s
    input_series:
      - {series: 'redfleet_consul_up{fleet="a", coordinator="c1"}', values: 1x20}
      - {series: 'redfleet_trouble{fleet="a", coordinator="c1", trouble="WritesWaiting", group="g1"}', values: 1x20}
    promql_expr_test:
      - {eval_time: 5s, expr: *firing, exp_samples: []}
      - {eval_time: 15s, expr: *firing, exp_samples: [{labels: '{alertname="RedfleetWritesWaiting", fleet="a"}', value: 1}]}
