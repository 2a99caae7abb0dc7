{{/*
The release's StatefulSets and its Deployment as a JSON list. An item has the values of its role, merged over
`common`, and:

name            name of the object
role            meta, storage, gateway or dev
group           name of the storage group, if any
claims          names of the volume claims of a pod, each with `size` and `storageClass`
templateSize    size in the templates of these claims, which is `size` unless that has changed since their creation
volumes         description of these templates, by which upgrades detect a change; empty for the Deployment
isResizable     whether the setup hook may have to enlarge the claims
needsClaims     whether the setup hook may have to create claims, because the templates have another size
volumeDefaults  properties of these claims that the values of the role leave open: size, class, both, or none
readsZone       whether its pods read the zone of their Kubernetes node
tlsSecret       Secret with its certificates, unless the CSI driver provides them
*/}}
{{- define "cairn.workloads" -}}
{{- $name := include "cairn.name" . -}}
{{- $roles := list (dict "role" "dev" "values" (list .Values.dev (dict "replicas" 1))) -}}
{{- if not .Values.dev.enabled -}}
  {{- $roles = list (dict "role" "meta" "values" (list .Values.meta)) -}}
  {{- range include "cairn.groups" . | fromJsonArray -}}
    {{- $roles = append $roles (dict "role" "storage" "group" .name "values" (list (omit $.Values.storage "groups") .)) -}}
  {{- end -}}
  {{- $roles = append $roles (dict "role" "gateway" "values" (list .Values.gateway)) -}}
{{- end -}}
{{- $workloads := list -}}
{{- range $roles -}}
  {{- $workload := deepCopy $.Values.common -}}
  {{- range get . "values" }}{{ $workload = mergeOverwrite $workload (deepCopy .) }}{{ end -}}
  {{- $_ := set $workload "role" .role -}}
  {{- $_ = set $workload "group" (.group | default "") -}}
  {{- $_ = set $workload "name" (list $name .role .group | compact | join "-") -}}
  {{- $_ = set $workload "readsZone" (and (eq .role "storage") $.Values.zones.readNodeLabel (not $workload.zone)) -}}

  {{- if $workload.inMemory -}}
    {{- $_ = merge $workload (dict "volumes" "none" "volumeDefaults" "none") -}}
  {{- else if ne .role "gateway" -}}
    {{- range $key, $value := include "cairn.volumes" (list $ $workload) | fromYaml }}{{ $_ = set $workload $key $value }}{{ end -}}
  {{- end -}}

  {{- if eq $.Values.tls.mode "existing" -}}
    {{- $_ = set $workload "tlsSecret" (get $.Values.tls.existing .role) -}}
  {{- else if eq $.Values.tls.mode "builtin" -}}
    {{- $_ = set $workload "tlsSecret" (printf "%s-tls" $workload.name) -}}
  {{- else if not $.Values.tls.certManager.csiDriver -}}
    {{- $_ = set $workload "tlsSecret" (printf "%s-certificate" $workload.name) -}}
  {{- end -}}
  {{- $workloads = append $workloads $workload -}}
{{- end -}}
{{- include "cairn.hasStore" . | empty | ternary list $workloads | toJson -}}
{{- end }}

{{/* "true" if some pods read the zone of their Kubernetes node. */}}
{{- define "cairn.readsZones" -}}
{{- $reads := "" -}}
{{- range include "cairn.workloads" . | fromJsonArray }}{{ if .readsZone }}{{ $reads = "true" }}{{ end }}{{ end -}}
{{- $reads -}}
{{- end }}

{{/* "true" if the built-in CA issues the certificates. */}}
{{- define "cairn.hasBuiltinCA" -}}
{{ if and (include "cairn.hasStore" .) (not .Values.dev.enabled) (eq .Values.tls.mode "builtin") }}true{{ end }}
{{- end }}

{{/*
Number of storage pods that may be stopped at once. A write needs data+1 shards, so it survives parity-1 stopped
pods. But the shards that it leaves out are rebuilt only later, and the object must be readable while as many other
pods are stopped: this allows half the parity. With one parity shard, writes go to other pods and leave out nothing.
Pods with several shards of an object stop one at a time.
*/}}
{{- define "cairn.storageDisruptions" -}}
{{- $profile := include "cairn.profile" . | splitList "+" -}}
{{- $pods := include "cairn.drivesOfPods" . | fromJsonArray | len -}}
{{- lt $pods (add (first $profile) (last $profile)) | ternary 1 (max 1 (div (last $profile) 2)) -}}
{{- end }}

{{/* Content of the provisioning file. */}}
{{- define "cairn.provisioning" -}}
{{ pick .Values.provisioning "accounts" "users" "keys" "buckets" | toPrettyJson }}
{{- end }}
