{{/*
Prefix of all names. Its 27 characters leave room for "-storage-" and a group's name within the 52 characters of
a StatefulSet. A name that has to be changed to fit gets a hash, so that it stays unique.
*/}}
{{- define "cairn.name" -}}
{{- $name := ternary .Release.Name (printf "%s-cairn" .Release.Name) (contains "cairn" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,26}$" $name) -}}
  {{- $start := regexReplaceAll "^[^a-z]+" $name "" | replace "." "-" | trunc 20 | trimAll "-" -}}
  {{- $name = printf "%s-%s" $start (sha256sum $name | trunc 6) -}}
{{- end -}}
{{- .Values.fullnameOverride | default $name -}}
{{- end }}

{{/* Name of the cluster in certificates. */}}
{{- define "cairn.clusterName" -}}
{{- .Values.tls.clusterName | default (printf "%s.%s" (include "cairn.name" .) .Release.Namespace | trunc 63 | trimAll "-.") -}}
{{- end }}

{{/* DNS suffix of the release's Services. */}}
{{- define "cairn.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Component that serves the S3 API. */}}
{{- define "cairn.frontend" -}}
{{ ternary "dev" "gateway" .Values.dev.enabled }}
{{- end }}

{{- define "cairn.rootSecret" -}}
{{- $suffix := ternary "root" "root-from-values" (empty .Values.rootKeys.accessKey) -}}
{{- .Values.rootKeys.existingSecret | default (printf "%s-%s" (include "cairn.name" .) $suffix) -}}
{{- end }}

{{/* Secret with the keys that storage pods have in place of the root keys. */}}
{{- define "cairn.storageSecret" -}}
{{- $suffix := ternary "storage-keys" "storage-keys-from-values" (empty .Values.rootKeys.accessKey) -}}
{{- .Values.rootKeys.existingStorageSecret | default (printf "%s-%s" (include "cairn.name" .) $suffix) -}}
{{- end }}

{{/* Empty if a single pod keeps its own key on its volume. */}}
{{- define "cairn.masterKeySecret" -}}
{{- .Values.masterKey.existingSecret | default (ternary "" (printf "%s-master-key" (include "cairn.name" .)) .Values.dev.enabled) -}}
{{- end }}

{{/* Secret whose entry `token` opens the metrics. */}}
{{- define "cairn.metricsSecret" -}}
{{- .Values.monitoring.existingSecret | default (printf "%s-metrics" (include "cairn.name" .)) -}}
{{- end }}

{{- define "cairn.caSecret" -}}
{{- .Values.tls.builtin.existingCASecret | default (printf "%s-ca" (include "cairn.name" .)) -}}
{{- end }}

{{/* Empty if the S3 API uses HTTP. */}}
{{- define "cairn.s3Secret" -}}
{{- if .Values.s3.tls.issuerRef }}{{ include "cairn.name" . }}-s3-certificate{{ else }}{{ .Values.s3.tls.existingSecret }}{{ end -}}
{{- end }}

{{- define "cairn.s3Scheme" -}}
{{ if include "cairn.s3Secret" . }}https{{ else }}http{{ end }}
{{- end }}

{{- define "cairn.s3Url" -}}
{{ include "cairn.s3Scheme" . }}://{{ include "cairn.name" . }}.{{ include "cairn.domain" . }}:{{ .Values.service.port }}
{{- end }}

{{- define "cairn.consoleAddress" -}}
{{ include "cairn.name" . }}-console.{{ include "cairn.domain" . }}:9001
{{- end }}

{{/* Path prefixes that the console's Ingress and HTTPRoute expose, as JSON. */}}
{{- define "cairn.consolePaths" -}}
{{- $pages := (urlParse (.Values.console.publicUrl | default "")).path | trimSuffix "/" -}}
{{ append .Values.console.exposedPaths $pages | compact | uniq | toJson }}
{{- end }}

{{/* Issuer of the certificates between the roles. */}}
{{- define "cairn.issuerRef" -}}
{{- $own := .Values.tls.certManager.issuerRef | default (dict "name" (printf "%s-ca" (include "cairn.name" .))) -}}
{{- mergeOverwrite (dict "kind" "Issuer" "group" "cert-manager.io") $own | toYaml -}}
{{- end }}

{{/* Labels that select pods. Arguments: the root context, then optionally a component and a storage group. */}}
{{- define "cairn.selector" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- range $index, $value := rest . | compact }}
{{ index (list "app.kubernetes.io/component" "cairn/group") $index }}: {{ quote $value }}
{{- end }}
{{- end }}

{{/* Labels of objects. Arguments as for cairn.selector. */}}
{{- define "cairn.labels" -}}
{{- $root := first . -}}
{{ include "cairn.selector" . }}
{{- /* Argo CD may overwrite app.kubernetes.io/instance, so objects other than pods are selected by this label. */}}
cairn/release: {{ quote $root.Release.Name }}
app.kubernetes.io/version: {{ quote $root.Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ $root.Release.Service }}
helm.sh/chart: {{ printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" | trunc 63 }}
{{- end }}

{{/* Name, namespace and labels of an object. Arguments: the root context, a suffix of the name, a component. */}}
{{- define "cairn.metadata" -}}
{{- $root := first . -}}
name: {{ list (include "cairn.name" $root) (index . 1) | compact | join "-" }}
namespace: {{ quote $root.Release.Namespace }}
labels:
  {{- include "cairn.labels" (prepend (slice . 2) $root) | nindent 2 }}
{{- end }}

{{/* "true" if the single pod has values that `cairn serve` refuses. The argument is the root context. */}}
{{- define "cairn.isForTests" -}}
{{- $hasDevSettings := or (.Values.common.settings).dev (.Values.dev.settings).dev -}}
{{- if or .Values.dev.inMemory $hasDevSettings (has .Values.rootKeys.secretKey (list "cairnadmin" "minioadmin" "rustfsadmin")) }}true{{ end -}}
{{- end }}

{{/*
Subcommand of a workload. Without dev.command, one pod runs `dev` only if it is set up for tests. Arguments: the root
context and the workload.
*/}}
{{- define "cairn.command" -}}
{{- $workload := last . -}}
{{- $isServer := and (eq $workload.role "dev") (not (include "cairn.isForTests" (first .))) -}}
{{- $workload.command | default (ternary "serve" $workload.role $isServer) -}}
{{- end }}
