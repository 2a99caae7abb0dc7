{{- $controller := .Values.controller }}
{{- if $controller.enabled }}
{{- $account := print (include "cairn.name" .) "-controller" }}
{{- $prefix := printf "cairn:%s:%s" .Release.Namespace $account }}
{{- $labels := include "cairn.labels" (list . "controller") }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" $account "namespace" .Release.Namespace) | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "cairn.metadata" (list . "controller" "controller") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $prefix }}-read
  labels:
    {{- $labels | nindent 4 }}
rules:
  {{- /* In all namespaces: a deleted namespace takes its RoleBinding along, and its keys must still be revoked. */}}
  - apiGroups: [cairn.internal]
    resources: [buckets, bucketaccesses]
    verbs: [list, watch]
  {{- if not $controller.clusterId }}
  {{- /* The UID of this namespace is the id of the Kubernetes cluster. */}}
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $prefix }}-read
  labels:
    {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "{{ $prefix }}-read"}
subjects: {{ $subjects }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $prefix }}-write
  labels:
    {{- $labels | nindent 4 }}
rules:
  - apiGroups: [cairn.internal]
    resources: [buckets/status, bucketaccesses/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [get]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, update]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
{{- $servesAll := has "*" $controller.namespaces }}
{{- range ternary (list "*") $controller.namespaces $servesAll }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ ternary "ClusterRoleBinding" "RoleBinding" $servesAll }}
metadata:
  name: {{ $prefix }}-write
  {{- if not $servesAll }}
  namespace: {{ quote . }}
  {{- end }}
  labels:
    {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "{{ $prefix }}-write"}
subjects: {{ $subjects }}
{{- end }}
{{- /* Kubernetes adds these to its roles of the same names. `admin` includes `edit`, and `edit` includes `view`. */}}
{{- range $role, $verbs := dict "view" "get, list, watch" "edit" "create, update, patch, delete, deletecollection" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $prefix }}-{{ $role }}
  labels:
    {{- $labels | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ $role }}: "true"
rules:
  - apiGroups: [cairn.internal]
    resources: [buckets, bucketaccesses]
    verbs: [{{ $verbs }}]
{{- end }}
{{- end }}
