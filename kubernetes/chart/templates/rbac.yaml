{{- define "redfleet.binding" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if .in }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
metadata: {name: {{ .name }}{{ with .in }}, namespace: {{ quote . }}{{ end }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ .kind }}, name: {{ .role }}}
subjects: [{kind: ServiceAccount, name: redfleet, namespace: {{ quote .own }}}]
{{- end }}
{{- $own := .Release.Namespace }}
apiVersion: v1
kind: ServiceAccount
metadata: {name: redfleet}
---
# For the namespaces of the groups. Changing an object's owner can require the permission to delete it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: redfleet}
rules:
  - {apiGroups: [redfleet.io], resources: [redisgroups], verbs: [list, watch]}
  - {apiGroups: [redfleet.io], resources: [redisgroups/status, redisgroups/finalizers], verbs: [update]}
  - {apiGroups: [""], resources: [secrets, serviceaccounts, services], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, patch, delete]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]} # ends Jobs that have an injected sidecar
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, watch, patch, delete]} # deletes only unbound ones
  - {apiGroups: [""], resources: [events], verbs: [list]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
  - {apiGroups: [apps], resources: [statefulsets, deployments], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [batch], resources: [jobs, cronjobs], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, watch, create, patch, delete]}
{{- range .Values.namespaces }}
  {{- include "redfleet.binding" (dict "name" "redfleet-groups" "kind" "ClusterRole" "role" "redfleet" "in" . "own" $own) }}
{{- else }}
  {{- include "redfleet.binding" (dict "name" "redfleet" "kind" "ClusterRole" "role" "redfleet" "own" $own) }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: redfleet-cluster}
rules:
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
{{- include "redfleet.binding" (dict "name" "redfleet-cluster" "kind" "ClusterRole" "role" "redfleet-cluster" "own" $own) }}
---
# For the leader election and the store's certificate.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: redfleet}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
  - {apiGroups: [""], resources: [pods], verbs: [list, patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [redfleet-store], verbs: [get]}
{{- include "redfleet.binding" (dict "name" "redfleet" "kind" "Role" "role" "redfleet" "in" $own "own" $own) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: redfleet-edit
  labels: {rbac.authorization.k8s.io/aggregate-to-admin: "true", rbac.authorization.k8s.io/aggregate-to-edit: "true"}
rules:
  - {apiGroups: [redfleet.io], resources: [redisgroups], verbs: [create, update, patch, delete, deletecollection]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: redfleet-view
  labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"} # edit and admin include view
rules:
  - {apiGroups: [redfleet.io], resources: [redisgroups], verbs: [get, list, watch]}
