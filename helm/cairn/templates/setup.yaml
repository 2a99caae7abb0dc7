{{- /* The setup hook runs before the release's own objects exist, so all that it needs are hooks too. */}}
{{- if include "cairn.hasStore" . }}
{{- $name := include "cairn.name" . }}
{{- $metadata := print (include "cairn.metadata" (list . "setup" "setup")) "\n" (include "cairn.hook" -1) }}

{{- $variables := merge (include "cairn.secretsVariables" . | fromYaml) (include "cairn.refusals" . | fromYaml) }}
{{- $lines := list }}
{{- $claims := list }}
{{- $resizable := list }}
{{- $resizableClaims := list }}
{{- $needsClaims := false }}
{{- range $workload := include "cairn.workloads" . | fromJsonArray }}
  {{- if .volumes }}
    {{- $lines = append $lines (printf "%s %s %d %s %s %s" .name .role (int .replicas) .volumeDefaults .size .volumes) }}
  {{- end }}
  {{- if .isResizable }}{{ $resizable = append $resizable .name }}{{ end }}
  {{- $needsClaims = or $needsClaims .needsClaims }}
  {{- range $template := .claims }}
    {{- range until (int $workload.replicas) }}
      {{- $claim := printf "%s-%s-%d" $template $workload.name . }}
      {{- if eq $template "drive-0" }}{{ $claims = append $claims $claim }}{{ end }}
      {{- if $workload.isResizable }}{{ $resizableClaims = append $resizableClaims $claim }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $_ := merge $variables (dict "WORKLOADS" (join "\n" $lines) "RESIZABLE" (join " " $resizable)) }}
{{- $drainTimeout := .Values.storage.drainTimeoutSeconds | int }}
{{- $_ = merge $variables (dict "CONSOLE" (include "cairn.consoleAddress" .) "CAIRN_S3_REGION" .Values.s3.region "DRAIN_TIMEOUT_SECONDS" $drainTimeout) }}
{{- with .Values.rootKeys }}
  {{- $_ = merge $variables (dict "ACCESS_KEY_ENTRY" .accessKeyEntry "SECRET_KEY_ENTRY" .secretKeyEntry) }}
  {{- if not (or .existingSecret .accessKey) }}
    {{- $_ = set $variables "ROOT_SECRET" (include "cairn.rootSecret" $) }}
  {{- else if and .existingSecret (not $.Values.dev.enabled) }}
    {{- $_ = merge $variables (dict "EXISTING_ROOT_SECRET" .existingSecret "WELL_KNOWN_KEYS" (include "cairn.wellKnownKeys" $)) }}
  {{- end }}
  {{- if not (or .existingStorageSecret .accessKey $.Values.dev.enabled) }}
    {{- $_ = set $variables "STORAGE_SECRET" (include "cairn.storageSecret" $) }}
  {{- end }}
{{- end }}
{{- if not (or .Values.masterKey.existingSecret .Values.dev.enabled) }}
  {{- $metaClaims := list }}
  {{- range until (int .Values.meta.replicas) }}{{ $metaClaims = append $metaClaims (printf "data-%s-meta-%d" $name .) }}{{ end }}
  {{- $claims = concat $claims $metaClaims }}
  {{- $_ = merge $variables (dict "META_WORKLOAD" (printf "%s-meta" $name) "META_CLAIMS" (join " " $metaClaims)) }}
  {{- $_ = merge $variables (dict "MASTER_KEY_SECRET" (include "cairn.masterKeySecret" .) "MASTER_KEY_ENTRY" .Values.masterKey.entry) }}
{{- end }}
{{- if not .Values.monitoring.existingSecret }}
  {{- $_ = set $variables "METRICS_SECRET" (include "cairn.metricsSecret" .) }}
{{- end }}
{{- if and (include "cairn.hasBuiltinCA" .) (not .Values.tls.builtin.existingCASecret) }}
  {{- $_ = set $variables "CLUSTER_NAME" (include "cairn.clusterName" .) }}
{{- end }}
{{- $env := include "cairn.variables" $variables | fromYamlArray }}
{{- /* The Secret does not exist before the first installation. */}}
{{- range include "cairn.rootKeysEnv" . | fromYamlArray }}
  {{- $_ = set .valueFrom.secretKeyRef "optional" true }}
  {{- $env = append $env . }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $metadata | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list]
  {{- with $claims }}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: {{ toJson . }}
    verbs: [get]
  {{- end }}
  {{- /* Nobody can grant a right that they lack, so only a change of the size adds these: see files/volumes.sh. */}}
  {{- with $resizableClaims }}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: {{ toJson . }}
    verbs: [get, patch]
  {{- end }}
  {{- if $needsClaims }}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [create]
  {{- end }}
  {{- with list $variables.ROOT_SECRET $variables.EXISTING_ROOT_SECRET $variables.MASTER_KEY_SECRET $variables.METRICS_SECRET | compact }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ toJson . }}
    verbs: [get]
  {{- end }}
  {{- with $variables.STORAGE_SECRET }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ quote . }}]
    verbs: [get, patch]
  {{- end }}
  {{- if or $variables.STORAGE_SECRET $variables.ROOT_SECRET $variables.MASTER_KEY_SECRET $variables.METRICS_SECRET $variables.CERTIFICATES }}
  {{- /* Kubernetes cannot restrict this verb to names. */}}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  {{- end }}
  {{- if $variables.CERTIFICATES }}
  {{- include "cairn.renewalRules" . | nindent 2 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "cairn.metadata" (list . "setup" "setup") | nindent 2 }}
  {{- /* After the Role: without the verb `bind`, a user may only bind a Role that exists. */}}
  {{- include "cairn.hook" 0 | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-setup}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-setup, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- $metadata | nindent 2 }}
data:
  {{- (.Files.Glob "files/{api,scaling,secrets,setup,volumes}.sh").AsConfig | nindent 2 }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- $metadata | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cairn.selector" (list . "setup") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "cairn.dnsEgress" . | nindent 4 }}
    {{- include "cairn.apiEgress" . | nindent 4 }}
    - ports: [{protocol: TCP, port: 9001}]
      to:
        {{- include "cairn.peer" (list . (include "cairn.frontend" .)) | nindent 8 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "cairn.metadata" (list . "setup" "setup") | nindent 2 }}
  {{- include "cairn.hook" 1 | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- /* The script retries its requests, and a refusal is final. */}}
  backoffLimit: 0
  {{- /* Ends the wait for an image that does not exist. */}}
  activeDeadlineSeconds: {{ add 600 $drainTimeout }}
  ttlSecondsAfterFinished: 3600
  template:
    {{- include "cairn.jobPod" (dict "root" . "component" "setup" "scripts" "setup" "usesAPI" true "env" (toYaml $env)) | nindent 4 }}
{{- end }}
