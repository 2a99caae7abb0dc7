{{/*
Servers outside the release that a role calls: Vault and the cold tiers. Arguments: the root context and the role.
The result maps a section of the settings to:

url       URL of the server
secret    Secret with the credentials
volume    name of that Secret's volume, which is mounted under /etc/cairn
settings  settings of the section

After `helm upgrade --reuse-values` from a chart without these values, they have no defaults.
*/}}
{{- define "cairn.remotes" -}}
{{- $values := (first .).Values -}}
{{- if and (has (last .) (list "gateway" "dev")) ($values.vault).address }}
{{- with $values.vault }}
vault:
  url: {{ quote .address }}
  secret: {{ quote .existingSecret }}
  volume: vault
  settings:
    address: {{ quote .address }}
    mount: {{ .mount | default "transit" | quote }}
    token_file: /etc/cairn/vault/{{ .tokenEntry | default "token" }}
    {{- with .namespace }}
    namespace: {{ quote . }}
    {{- end }}
    {{- with .caEntry }}
    ca_file: /etc/cairn/vault/{{ . }}
    {{- end }}
{{- end }}
{{- end }}
{{- if has (last .) (list "meta" "dev") }}
{{- range $name, $_ := $values.tiers }}
tiers_{{ replace "-" "_" $name }}:
  url: {{ quote .endpoint }}
  secret: {{ quote .existingSecret }}
  volume: tier-{{ $name }}
  settings:
    url: {{ quote .url }}
    endpoint: {{ quote .endpoint }}
    access_key: {{ quote .accessKey }}
    secret_key_file: /etc/cairn/tier-{{ $name }}/{{ .secretKeyEntry | default "secret-key" }}
    {{- with .region }}
    region: {{ quote . }}
    {{- end }}
    {{- with .caEntry }}
    ca_file: /etc/cairn/tier-{{ $name }}/{{ . }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Port of the URL that is the argument. */}}
{{- define "cairn.port" -}}
{{ regexFind ":[0-9]+/?$" . | trimAll ":/" | default (ternary 443 80 (hasPrefix "https" .)) }}
{{- end }}
