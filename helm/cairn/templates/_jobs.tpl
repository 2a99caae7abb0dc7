{{/* Options of the pods of jobs, as in `common`. */}}
{{- define "cairn.jobOptions" -}}
{{- mergeOverwrite (omit .Values.common "resources" | deepCopy) (deepCopy .Values.jobs) | toYaml -}}
{{- end }}

{{/*
Pod template that runs a script of files/. The argument has:

root       the root context
component  name of the script without .sh, and of the component
arguments  arguments of the script
env        variables, as YAML
usesAPI    whether the pod has a token, of the service account NAME-COMPONENT
scripts    suffix of the name of the ConfigMap with the scripts
*/}}
{{- define "cairn.jobPod" -}}
{{- $name := include "cairn.name" .root -}}
{{- $options := include "cairn.jobOptions" .root | fromYaml -}}
metadata:
  labels:
    {{- merge (include "cairn.selector" (list .root .component) | fromYaml) ($options.podLabels | default dict) | toYaml | nindent 4 }}
  {{- with $options.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  serviceAccountName: {{ $name }}{{ if .usesAPI }}-{{ .component }}{{ end }}
  {{- include "cairn.podFields" (list .root $options) | nindent 2 }}
  containers:
    - name: {{ .component }}
      {{- include "cairn.containerFields" (list .root $options.resources) | nindent 6 }}
      command: {{ concat (list "bash" (printf "/scripts/%s.sh" .component)) (.arguments | default list) | toJson }}
      env:
        {{- .env | nindent 8 }}
      volumeMounts:
        - {name: scripts, mountPath: /scripts, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        {{- if .usesAPI }}
        {{- include "cairn.tokenMount" . | nindent 8 }}
        {{- end }}
  volumes:
    - name: scripts
      configMap: {name: {{ $name }}-{{ .scripts | default "scripts" }}}
    {{- /* In memory, because private keys pass through it. */}}
    - name: tmp
      emptyDir: {medium: Memory, sizeLimit: 32Mi}
    {{- if .usesAPI }}
    {{- include "cairn.tokenVolume" . | nindent 4 }}
    {{- end }}
{{- end }}

{{/* Variables from a map of names and values. */}}
{{- define "cairn.variables" -}}
{{- $variables := list -}}
{{- range $name, $value := . }}{{ $variables = append $variables (dict "name" $name "value" (toString $value)) }}{{ end -}}
{{- toYaml $variables -}}
{{- end }}

{{/* Variables of files/secrets.sh, as a map. */}}
{{- define "cairn.secretsVariables" -}}
NAMESPACE: {{ quote .Release.Namespace }}
INSTANCE: {{ quote .Release.Name }}
{{- if include "cairn.hasBuiltinCA" . }}
CA_SECRET: {{ include "cairn.caSecret" . | quote }}
CERTIFICATE_DAYS: {{ int .Values.tls.days | quote }}
CERTIFICATES: |-
  {{- range include "cairn.workloads" . | fromJsonArray }}
  {{ .tlsSecret }} {{ .role }} {{ .name }} {{ ternary 0 (int .replicas) (eq .role "gateway") }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Rules of a Role that may renew the certificates of the built-in CA. */}}
{{- define "cairn.renewalRules" -}}
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ include "cairn.caSecret" . | quote }}]
  verbs: [get]
- apiGroups: [""]
  resources: [secrets]
  resourceNames:
    {{- range include "cairn.workloads" . | fromJsonArray }}
    - {{ .tlsSecret }}
    {{- end }}
  verbs: [get, patch]
{{- end }}

{{/* Annotations of the objects of the setup hook. The argument is their weight. */}}
{{- define "cairn.hook" -}}
annotations:
  helm.sh/hook: pre-install,pre-upgrade,pre-rollback
  helm.sh/hook-weight: {{ quote . }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{/* Egress rule for the Kubernetes API, whose addresses a chart cannot know. */}}
{{- define "cairn.apiEgress" -}}
- ports:
    {{- range .Values.networkPolicy.apiServerPorts }}
    - {protocol: TCP, port: {{ . }}}
    {{- end }}
{{- end }}

{{/* Egress rule for DNS, which may run on the node. The DNS pods of OpenShift listen on port 5353. */}}
{{- define "cairn.dnsEgress" -}}
- ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
    - {protocol: UDP, port: 5353}
    - {protocol: TCP, port: 5353}
{{- end }}
