{{/*
Servers outside the release that a role calls: Vault, cold tiers, the backup's place, identity providers, and the
receivers of events, replicas and alerts. Arguments: the root context and the role. The result
maps a section of the settings to:

url       URL of the server or a list of them, if the NetworkPolicy must open their ports
secret    Secret with the credentials, if there are any
volume    name of that Secret's volume, which is mounted under /etc/cairn
settings  settings of the section
*/}}
{{- define "cairn.remotes" -}}
{{- $values := (first .).Values -}}
{{- if and (include "cairn.writesObjects" .) $values.vault.address }}
{{- with $values.vault }}
vault:
  url: {{ quote .address }}
  secret: {{ quote .existingSecret }}
  volume: vault
  settings:
    address: {{ quote .address }}
    mount: {{ quote .mount }}
    token_file: /etc/cairn/vault/{{ .tokenEntry }}
    {{- with .namespace }}
    namespace: {{ quote . }}
    {{- end }}
    {{- with .caEntry }}
    ca_file: /etc/cairn/vault/{{ . }}
    {{- end }}
{{- end }}
{{- end }}
{{- if has (last .) (list "gateway" "dev") }}
{{ include "cairn.identityProviders" (first .) }}
{{- range $name, $_ := $values.replication.remotes }}
replication_remotes_{{ replace "-" "_" $name }}:
  {{- include "cairn.s3Server" (list (print "remote-" $name) .) | nindent 2 }}
{{- end }}
{{- end }}
{{- if has (last .) (list "meta" "dev") }}
{{- range $name, $_ := $values.tiers }}
tiers_{{ replace "-" "_" $name }}:
  {{- include "cairn.s3Server" (list (print "tier-" $name) .) | nindent 2 }}
{{- end }}
{{- with $values.backup }}
backup:
  {{- include "cairn.backup" . | nindent 2 }}
{{- end }}
{{- if $values.alerts }}
{{ include "cairn.alerts" (first .) }}
{{- end }}
{{- end }}
{{- $role := last . }}
{{- range $name, $_ := $values.events.targets }}
{{- if or (has $role (list "gateway" "dev")) (and (eq $role "meta") (eq $name ($values.audit.target | default ""))) }}
events_targets_{{ replace "-" "_" $name }}:
  {{- include "cairn.target" (list (print "target-" $name) .) | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Not empty if a role writes objects, and so needs the settings of encryption. Metadata nodes do when they restore files
from a backup. Arguments: the root context and the role.
*/}}
{{- define "cairn.writesObjects" -}}
{{- if or (has (last .) (list "gateway" "dev")) (and (eq (last .) "meta") (first .).Values.backup) }}true{{ end -}}
{{- end }}

{{/* A tier, a remote of replication or the backup among cairn.remotes. Arguments: the name of its volume, and its values. */}}
{{- define "cairn.s3Server" -}}
{{- $volume := first . -}}
{{- with last . -}}
url: {{ ternary (list .endpoint .stsAddress) (list .proxy) (empty .proxy) | compact | toJson }}
secret: {{ quote .existingSecret }}
volume: {{ $volume }}
settings:
  {{- if .accessKey }}
  access_key: {{ quote .accessKey }}
  secret_key_file: /etc/cairn/{{ $volume }}/{{ .secretKeyEntry | default "secret-key" }}
  {{- end }}
  {{- range $key, $value := pick . "roleArn" "stsAddress" "webIdentityTokenFile" "proxy" }}
  {{ snakecase $key }}: {{ quote $value }}
  {{- end }}
  {{- with .sseS3 }}
  sse_s3: {{ . }}
  {{- end }}
  {{- range $key, $entry := pick . "credentialsEntry" "proxyLoginEntry" }}
  {{ trimSuffix "Entry" $key | snakecase }}_file: /etc/cairn/{{ $volume }}/{{ $entry }}
  {{- end }}
  {{- range $key, $value := pick . "url" "endpoint" "region" "owners" }}
  {{ $key }}: {{ join "," $value | quote }}
  {{- end }}
  {{- with .caEntry }}
  ca_file: /etc/cairn/{{ $volume }}/{{ . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The backup among cairn.remotes. The argument is its values. */}}
{{- define "cairn.backup" -}}
{{- $remote := include "cairn.s3Server" (list "backup-keys" .) | fromYaml -}}
{{- $settings := $remote.settings | default dict -}}
{{- range $key, $value := pick . "destination" "fullInterval" "retention" "keep" "verifyPeriod" "restorePoint" -}}
  {{- $_ := set $settings (snakecase $key) $value -}}
{{- end -}}
{{- if .existingClaim }}{{ $_ := set $settings "destination" (include "cairn.backupPath" .) }}{{ end -}}
{{ set $remote "settings" $settings | toYaml }}
{{- end }}

{{/* Directory at which backup.existingClaim is mounted. Changing it would make the backup's place a new one. */}}
{{- define "cairn.backupPath" -}}
/var/backups/cairn
{{- end }}

{{/* A target of events among cairn.remotes. Arguments: the name of its volume, and its values. */}}
{{- define "cairn.target" -}}
{{- $volume := first . -}}
{{- with last . -}}
url: {{ toJson .url }}
secret: {{ quote .existingSecret }}
volume: {{ $volume }}
settings:
  {{- include "cairn.plainSettings" (list $volume (omit . "existingSecret")) | nindent 2 }}
{{- end }}
{{- end }}

{{/* Settings from values in camel case, with a file for each entry. Arguments: the name of the volume, and the values. */}}
{{- define "cairn.plainSettings" -}}
{{- $volume := first . -}}
{{- $settings := dict -}}
{{- range $key, $value := last . -}}
  {{- if hasSuffix "Entry" $key -}}
    {{- $_ := set $settings (print (trimSuffix "Entry" $key | snakecase) "_file") (print "/etc/cairn/" $volume "/" $value) -}}
  {{- else -}}
    {{- $_ := set $settings (snakecase $key) (join "," $value) -}}
  {{- end -}}
{{- end -}}
{{ toYaml $settings }}
{{- end }}

{{/* The alerts and their webhooks among cairn.remotes. A URL in the Secret is taken to use port 443. */}}
{{- define "cairn.alerts" -}}
{{- $alerts := merge (deepCopy .Values.alerts) (dict "name" (include "cairn.name" .)) -}}
{{- $urls := list $alerts.smtpUrl $alerts.proxy $alerts.heartbeatUrl (and $alerts.heartbeatUrlEntry "https://secret") -}}
alerts:
  url: {{ compact $urls | toJson }}
  secret: {{ quote $alerts.existingSecret }}
  volume: alerts
  settings:
    {{- include "cairn.plainSettings" (list "alerts" (omit $alerts "existingSecret" "webhooks")) | nindent 4 }}
{{- range $name, $_ := $alerts.webhooks }}
alerts_webhooks_{{ replace "-" "_" $name }}:
  url: {{ .url | default "https://secret" | quote }}
  settings:
    {{- include "cairn.plainSettings" (list "alerts" .) | nindent 4 }}
{{- end }}
{{- end }}

{{/* The identity providers among cairn.remotes. The argument is the root context. */}}
{{- define "cairn.identityProviders" -}}
{{- if include "cairn.hasPodIdentity" . }}
oidc_kubernetes:
  settings:
    issuer: {{ include "cairn.podIssuer" . | quote }}
    audiences: {{ join "," .Values.podIdentity.audiences | quote }}
    address: https://kubernetes.default.svc
    ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
    token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
{{- end }}
{{- range $name, $_ := .Values.oidc }}
oidc_{{ replace "-" "_" $name }}:
  {{- if or .clientId (not .jwksEntry) }}
  url: {{ .address | default .issuer | quote }}
  {{- end }}
  secret: {{ quote .existingSecret }}
  volume: oidc-{{ $name }}
  settings:
    issuer: {{ quote .issuer }}
    audiences: {{ join "," .audiences | quote }}
    {{- range $key, $value := pick . "address" "clientId" "roles" "scopes" }}
    {{- with $value }}
    {{ snakecase $key }}: {{ join "," . | quote }}
    {{- end }}
    {{- end }}
    {{- range $setting, $entry := dict "ca_file" .caEntry "token_file" .tokenEntry "jwks_file" .jwksEntry "client_secret_file" .clientSecretEntry }}
    {{- with $entry }}
    {{ $setting }}: /etc/cairn/oidc-{{ $name }}/{{ . }}
    {{- end }}
    {{- end }}
{{- end }}
{{- if .Values.ldap.url }}
{{- with .Values.ldap }}
ldap:
  url: {{ quote .url }}
  secret: {{ quote .existingSecret }}
  volume: ldap
  settings:
    url: {{ quote .url }}
    user_base: {{ quote .userBase }}
    {{- if .bindDn }}
    bind_dn: {{ quote .bindDn }}
    bind_password_file: /etc/cairn/ldap/{{ .passwordEntry }}
    {{- end }}
    {{- with .caEntry }}
    ca_file: /etc/cairn/ldap/{{ . }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Port of the URL that is the argument. */}}
{{- define "cairn.port" -}}
{{- $url := urlParse . -}}
{{- $ports := dict "http" 80 "https" 443 "ldap" 389 "ldaps" 636 "kafka" 9092 "kafka+tls" 9093 "nats" 4222 "tls" 4222
  "amqp" 5672 "amqps" 5671 "mqtt" 1883 "mqtts" 8883 "redis" 6379 "rediss" 6379 "postgres" 5432 "postgresql" 5432
  "smtp" 587 "smtps" 465 "smtp+plain" 25 -}}
{{ regexFind ":[0-9]+$" $url.host | trimPrefix ":" | default (get $ports $url.scheme) }}
{{- end }}
