{{/* The setting `domains`, with those of wildcard hosts. Arguments: the root context, and s3 or website. */}}
{{- define "cairn.domainsSetting" -}}
{{- $values := (first .).Values -}}
{{- $domains := (get $values (last .)).domains -}}
{{- range list (get $values.ingress (last .)) (get $values.httpRoute (last .)) -}}
  {{- if .enabled -}}
    {{- range .hosts }}{{ if hasPrefix "*." . }}{{ $domains = append $domains (trimPrefix "*." .) }}{{ end }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- with $domains }}
domains: {{ uniq . | join "," | quote }}
{{- end }}
{{- end }}

{{/* Settings of websites, as key: value. */}}
{{- define "cairn.websiteSettings" -}}
{{- $website := .Values.website -}}
{{- $hasTLS := or $website.tlsSecrets (and .Values.ingress.website.enabled .Values.ingress.website.tlsSecret) -}}
address: "{{ include "cairn.anyAddress" . }}:9003"
{{- include "cairn.domainsSetting" (list . "website") }}
public_protocol: {{ $website.publicProtocol | default (ternary "http" "https" (empty $hasTLS)) }}
{{- if $website.tlsSecrets }}
tls_address: "{{ include "cairn.anyAddress" . }}:9004"
certificate_directory: /etc/cairn/websites
{{- end }}
{{- if $website.redirectToHttps }}
redirect_to_https: true
{{- end }}
{{- end }}

{{/* Settings of the S3 API, as section: {key: value}. */}}
{{- define "cairn.s3Settings" -}}
address: "{{ include "cairn.anyAddress" . }}:9000"
{{- include "cairn.domainsSetting" (list . "s3") }}
{{- with .Values.s3.trustedProxies }}
trusted_proxies: {{ join "," . | quote }}
{{- end }}
{{- if .Values.s3.proxyProtocol }}
proxy_protocol: true
{{- end }}
{{- if include "cairn.s3Secret" . }}
tls_certificate_file: /etc/cairn/s3-tls/tls.crt
tls_key_file: /etc/cairn/s3-tls/tls.key
{{- end }}
{{- end }}

{{- define "cairn.anyAddress" -}}
{{ ternary "[::]" "0.0.0.0" .Values.ipv6 }}
{{- end }}

{{/* Settings that the chart determines for a workload. Arguments: the root context and the workload. */}}
{{- define "cairn.settings" -}}
{{- $root := first . -}}
{{- $workload := last . -}}
{{- $role := $workload.role -}}
{{- $values := $root.Values -}}
{{- $name := include "cairn.name" $root -}}
{{- $domain := include "cairn.domain" $root -}}
{{- $any := include "cairn.anyAddress" $root -}}
{{- $provisioning := printf "/etc/cairn/provisioning/%s" (ternary "provisioning.json" $values.provisioning.entry (empty $values.provisioning.existingSecret)) -}}
console:
  address: "{{ $any }}:9001"
  metrics_token_file: /etc/cairn/metrics/token
  {{- if has $role (list "gateway" "dev") }}
  {{- if not $values.console.pages }}
  pages: false
  {{- end }}
  {{- if $values.console.operatorPolicies }}
  operator_policies: true
  {{- end }}
  {{- with $values.console.publicUrl }}
  public_url: {{ quote . }}
  {{- end }}
  {{- with $values.console.s3Url }}
  s3_url: {{ quote . }}
  {{- end }}
  {{- end }}
s3:
  region: {{ quote $values.s3.region }}
{{- if has $role (list "gateway" "dev") }}
  {{- include "cairn.s3Settings" $root | nindent 2 }}
  {{- if eq $role "gateway" }}
  drain_delay_ms: {{ mul $workload.drainDelaySeconds 1000 }}
  {{- end }}
{{- if $values.website.enabled }}
website:
  {{- include "cairn.websiteSettings" $root | nindent 2 }}
{{- end }}
engine:
  spool_directory: /var/spool/cairn
{{- end }}
{{- if include "cairn.writesObjects" (list $root $role) }}
encryption:
  {{- if not $values.encryption.enabled }}
  enabled: false
  {{- end }}
  {{- with $values.encryption.defaultKmsKey }}
  default_kms_key: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $section, $remote := include "cairn.remotes" (list $root $role) | fromYaml }}
{{ $section }}: {{ toJson $remote.settings }}
{{- end }}
audit:
  {{- if $values.audit.stdout }}
  stdout: true
  {{- end }}
  {{- if and $values.audit.target (ne $role "storage") }}
  target: {{ quote $values.audit.target }}
  {{- end }}
cluster:
  {{- if and (ne $role "storage") (include "cairn.masterKeySecret" $root) }}
  master_key_file: /etc/cairn/master-key/{{ $values.masterKey.entry }}
  {{- end }}
{{- if eq $role "dev" }}
dev:
  provision_file: {{ $provisioning }}
  {{- if $workload.inMemory }}
  in_memory: true
  {{- else }}
  directories: /var/lib/cairn/data
serve:
  state_directory: /var/lib/cairn/data/.state
  {{- end }}
{{- else }}
  {{- if eq $role "gateway" }}
  provision_file: {{ $provisioning }}
  {{- end }}
{{- $file := ternary "$(POD_NAME)" "tls" (and (eq $values.tls.mode "builtin") (ne $role "gateway")) }}
tls:
  ca_file: /etc/cairn/tls/ca.crt
  certificate_file: /etc/cairn/tls/{{ $file }}.crt
  key_file: /etc/cairn/tls/{{ $file }}.key
node:
  name: $(POD_NAME)
  {{- if eq $role "gateway" }}
  state_directory: /var/spool/cairn
  {{- end }}
  {{- with get (dict "meta" "9101" "storage" "9201") $role }}
  address: "{{ $any }}:{{ . }}"
  advertise: $(POD_NAME).{{ $name }}-{{ $role }}.{{ $domain }}:{{ . }}
  host: $(NODE_NAME)
  {{- end }}
  {{- with $workload.zone }}
  zone: {{ quote . }}
  {{- end }}
{{- end }}
{{- if eq $role "meta" }}
meta:
  directory: /var/lib/cairn/data
pool:
  profile: {{ include "cairn.profile" $root | quote }}
{{- else if eq $role "storage" }}
storage:
  directories: /var/lib/cairn/{{ join ",/var/lib/cairn/" $workload.claims }}
  {{- with $workload.diskClass }}
  disk_class: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Variables with the root keys. */}}
{{- define "cairn.rootKeysEnv" -}}
- name: CAIRN_ROOT_ACCESS_KEY
  valueFrom:
    secretKeyRef: {name: {{ include "cairn.rootSecret" . | quote }}, key: {{ quote .Values.rootKeys.accessKeyEntry }}}
- name: CAIRN_ROOT_SECRET_KEY
  valueFrom:
    secretKeyRef: {name: {{ include "cairn.rootSecret" . | quote }}, key: {{ quote .Values.rootKeys.secretKeyEntry }}}
{{- end }}

{{/*
Variables of a server. They hold all settings, so that a change restarts the pods, and `cairn admin` needs no
arguments in them. Arguments: the root context and the workload.
*/}}
{{- define "cairn.env" -}}
{{- $root := first . -}}
{{- $workload := last . -}}
- name: POD_NAME
  valueFrom:
    fieldRef: {fieldPath: metadata.name}
- name: NODE_NAME
  valueFrom:
    fieldRef: {fieldPath: spec.nodeName}
{{- if eq $workload.role "storage" }}
- name: CAIRN_ROOT_ACCESS_KEY
  valueFrom:
    secretKeyRef: {name: {{ include "cairn.storageSecret" $root | quote }}, key: access-key}
- name: CAIRN_ROOT_SECRET_KEY
  valueFrom:
    secretKeyRef: {name: {{ include "cairn.storageSecret" $root | quote }}, key: secret-key}
{{- else }}
{{ include "cairn.rootKeysEnv" $root }}
{{- end }}
{{- if ne $workload.role "dev" }}
- name: CAIRN_CLUSTER_MEMBERS
  valueFrom:
    configMapKeyRef: {name: {{ include "cairn.name" $root }}-cluster, key: members}
{{- end }}
{{- if eq $workload.role "storage" }}
- name: CAIRN_STORAGE_REPLACE_LOST
  valueFrom:
    configMapKeyRef: {name: {{ include "cairn.name" $root }}-cluster, key: replace-lost}
- name: CAIRN_STORAGE_REPLACE_LOST_IF_NEW
  valueFrom:
    configMapKeyRef: {name: {{ include "cairn.name" $root }}-cluster, key: replace-lost-if-new}
{{- else if eq $workload.role "meta" }}
- name: CAIRN_BOOTSTRAP_STORAGE_NODES
  valueFrom:
    configMapKeyRef: {name: {{ include "cairn.name" $root }}-cluster, key: storage-nodes}
{{- end }}
{{- range $settings := list (include "cairn.settings" . | fromYaml) $workload.settings }}
{{- range $section, $keys := $settings }}
{{- range $key, $value := $keys }}
- name: CAIRN_{{ upper $section }}_{{ upper $key }}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- with $workload.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}
