{{- $image := required "set image to redfleet's image; `make image` builds it" .Values.image }}
apiVersion: v1
kind: Service
metadata: {name: redfleet}
spec:
  selector: {app.kubernetes.io/name: redfleet-operator}
  ports: [{name: store, port: 8500}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redfleet}
spec:
  replicas: 1
  strategy: {type: Recreate}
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
          resources: {{ toJson .Values.resources }}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: tmp, mountPath: /tmp}]
          ports: [{name: store, containerPort: 8500}, {name: metrics, containerPort: 8080}]
          livenessProbe: {httpGet: {path: /healthz, port: 8081}, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /healthz, port: 8081}, timeoutSeconds: 5, periodSeconds: 2}
