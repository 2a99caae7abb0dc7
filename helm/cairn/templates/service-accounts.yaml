{{- if include "cairn.hasStore" . }}
{{- $name := include "cairn.name" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "cairn.metadata" (list . "") | nindent 2 }}
automountServiceAccountToken: false
{{- if include "cairn.readsZones" . }}
{{- $clusterWide := printf "cairn:%s:%s-zone" .Release.Namespace $name }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "cairn.metadata" (list . "zone" "storage") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $clusterWide }}
  labels:
    {{- include "cairn.labels" (list . "storage") | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $clusterWide }}
  labels:
    {{- include "cairn.labels" (list . "storage") | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $clusterWide }}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-zone, namespace: {{ quote .Release.Namespace }}}
{{- end }}
{{- if and (include "cairn.hasPodIdentity" .) .Values.podIdentity.bindDiscoveryRole }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cairn:{{ .Release.Namespace }}:{{ $name }}-issuer-discovery
  labels:
    {{- include "cairn.labels" (list . (include "cairn.frontend" .)) | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:service-account-issuer-discovery
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
{{- end }}
