# redfleet's image. `make image` builds it; push it to a registry that your nodes can reach.
image: ""
# For a private registry. Each RedisGroup also needs them, in podTemplate and proxyTemplate.
imagePullSecrets: []
# One replica leads. Another takes over within seconds if it stops or its node is lost.
replicas: 2
# The namespaces that the operator manages, and in which it can read Secrets. Empty means all.
namespaces: []
# The operator uses about 100 MB, plus 2 MB for each RedisGroup.
resources:
  requests: {cpu: 50m, memory: 128Mi}
nodeSelector: {}
# Redis keeps serving without the operator, but switchovers need it, so it leaves a lost node early.
tolerations:
  - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
  - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
# Creates PodMonitors for the operator and for all members and proxies. Needs the Prometheus operator.
podMonitor: false
# Creates a PrometheusRule with redfleet's alerts. They rely on the labels that the PodMonitors set.
prometheusRule: false
# Labels by which your Prometheus selects these objects, such as {release: kube-prometheus-stack}.
monitoringLabels: {}
