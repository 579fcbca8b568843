{{- $image := required "set image to redfleet's image; `make image` builds it" .Values.image }}
apiVersion: v1
kind: Service
metadata: {name: redfleet}
spec:
  selector: {app.kubernetes.io/name: redfleet-operator, redfleet.io/leading: "true"}
  publishNotReadyAddresses: true # a leader serves until it exits
  ports: [{name: store, port: 8500}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: redfleet}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: redfleet-operator}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redfleet}
spec:
  replicas: {{ .Values.replicas | default 2 }}
  selector:
    matchLabels: {app.kubernetes.io/name: redfleet-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: redfleet-operator}
    spec:
      serviceAccountName: redfleet
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, matchLabelKeys: [pod-template-hash],
           labelSelector: {matchLabels: {app.kubernetes.io/name: redfleet-operator}}}
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      volumes:
        - {name: tmp, emptyDir: {medium: Memory}}
      containers:
        - name: operator
          image: {{ quote $image }}
          command:
            - /redfleet-operator
            - --image={{ $image }}
            - --namespace={{ .Release.Namespace }}
            - --store-address=redfleet.{{ .Release.Namespace }}.svc:8500
            {{- range .Values.namespaces }}
            - --watch-namespace={{ . }}
            {{- end }}
          env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
          # A drain evicts masters at the same moment, and their switchovers should not wait for the standby.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources: {{ toJson .Values.resources }}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: tmp, mountPath: /tmp}]
          ports: [{name: store, containerPort: 8500}, {name: metrics, containerPort: 8080}]
          livenessProbe: {httpGet: {path: /healthz, port: 8081}, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /healthz, port: 8081}, timeoutSeconds: 5, periodSeconds: 2}
