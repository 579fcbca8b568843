{{- if .Values.podMonitor }}
# The interval, the jobs and the labels are those that the alerts expect.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: redfleet, labels: {{ toJson .Values.monitoringLabels }}}
spec:
  namespaceSelector: {any: true}
  selector:
    matchLabels: {app.kubernetes.io/managed-by: redfleet}
  podMetricsEndpoints:
    - port: metrics
      interval: 5s
      honorLabels: true # an agent sets the label instance
      relabelings:
        - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance], targetLabel: fleet}
        - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], regex: member, targetLabel: job, replacement: redfleet-agent}
        - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], regex: proxy, targetLabel: job, replacement: redfleet-proxy}
        - {sourceLabels: [job, __meta_kubernetes_pod_name], regex: "redfleet-proxy;(.+)", targetLabel: proxy}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: redfleet-operator, labels: {{ toJson .Values.monitoringLabels }}}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: redfleet-operator}
  podMetricsEndpoints:
    - port: metrics
      relabelings: [{targetLabel: job, replacement: redfleet-operator}]
    - port: metrics
      path: /metrics/groups
      interval: 5s
      honorLabels: true # the label namespace is the resource's, not the operator's
      relabelings: [{targetLabel: job, replacement: redfleet-coordinator}]
{{- end }}
