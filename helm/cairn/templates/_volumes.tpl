{{/* The storage groups as a JSON list, each with its name, replicas, drives, size and storageClass. */}}
{{- define "cairn.groups" -}}
{{- $storage := .Values.storage -}}
{{- $groups := list -}}
{{- range $storage.groups | default (list dict) -}}
  {{- $group := merge (deepCopy .) (dict "name" "main") -}}
  {{- range $key := list "replicas" "drives" "size" "storageClass" -}}
    {{- $_ := set $group $key (get $group $key | default (get $storage $key)) -}}
  {{- end -}}
  {{- $groups = append $groups $group -}}
{{- end -}}
{{- toJson $groups -}}
{{- end }}

{{/* Number of volumes of each storage pod that counts for the profile, as a JSON list. */}}
{{- define "cairn.drivesOfPods" -}}
{{- $drives := list -}}
{{- range $group := include "cairn.groups" . | fromJsonArray -}}
  {{- if eq ($group.diskClass | default "default") "default" -}}
    {{- range until (int $group.replicas) }}{{ $drives = append $drives $group.drives }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- toJson $drives -}}
{{- end }}

{{/* Erasure profile of new objects. The default depends only on the values, so an upgrade with the same ones keeps it. */}}
{{- define "cairn.profile" -}}
{{- $drives := include "cairn.drivesOfPods" . | fromJsonArray -}}
{{- $default := eq (len $drives) 3 | ternary "4+2" "2+2" -}}
{{- range $drives }}{{ if lt (int .) 2 }}{{ $default = "2+2" }}{{ end }}{{ end -}}
{{- .Values.storage.profile | default $default -}}
{{- end }}

{{/*
Sizes of a workload's volumes, as the fields size, templateSize, isResizable and needsClaims. The claim templates of
a StatefulSet that exists keep their size. Argo CD has no `lookup`, and then files/volumes.sh names the value that
has to state it. Arguments: the root context, the workload, and its StatefulSet or an empty map.
*/}}
{{- define "cairn.sizes" -}}
{{- $root := first . -}}
{{- $workload := index . 1 -}}
{{- $installed := last . -}}
{{- $annotations := dig "metadata" "annotations" dict $installed -}}
{{- $pattern := "[0-9.]+[MGT]i?" -}}
{{- $stated := get ($root.Values.templateSizes | default dict) $workload.name -}}
{{- $template := get $annotations "cairn/volumes" | regexFind $pattern | default $stated -}}
{{- $previous := get $annotations "cairn/volume-size" | default $template -}}
{{- $claim := "" -}}
{{- if and (eq $workload.role "storage") (or (not $workload.size) (contains "size" (get $annotations "cairn/volume-defaults"))) -}}
  {{- $claim = lookup "v1" "PersistentVolumeClaim" $root.Release.Namespace (printf "drive-0-%s-0" $workload.name) -}}
  {{- $claim = dig "spec" "resources" "requests" "storage" "" $claim | regexFind $pattern -}}
{{- end -}}
{{- $size := $workload.size | default $previous | default $claim | default "40Gi" -}}
{{- $template = $template | default $size -}}
{{- $bytes := include "cairn.bytes" $size -}}
{{- $differs := ne $bytes (include "cairn.bytes" $template) -}}
{{- $isResizable := or $differs (ne $bytes (include "cairn.bytes" ($previous | default $size))) -}}
{{- /* Existing claims may be smaller than a template with the default size. */ -}}
{{- if and $workload.size (or $stated (ne $bytes (include "cairn.bytes" ($claim | default $size)))) -}}
  {{- $isResizable = true -}}
{{- end -}}
size: {{ quote $size }}
templateSize: {{ quote $template }}
isResizable: {{ $isResizable }}
needsClaims: {{ and $differs (gt (int $workload.replicas) (dig "spec" "replicas" 0 $installed | int)) }}
{{- end }}

{{/*
Volumes of a workload, as the fields that cairn.workloads describes. Arguments: the root context and the workload.
*/}}
{{- define "cairn.volumes" -}}
{{- $root := first . -}}
{{- $workload := last . -}}
{{- $claims := list "data" -}}
{{- if eq $workload.role "storage" -}}
  {{- $claims = list -}}
  {{- range until (int $workload.drives) }}{{ $claims = append $claims (printf "drive-%d" .) }}{{ end -}}
{{- end -}}
{{- $installed := lookup "apps/v1" "StatefulSet" $root.Release.Namespace $workload.name -}}
{{- $annotations := dig "metadata" "annotations" dict $installed -}}
{{- $sizes := include "cairn.sizes" (list $root $workload $installed) | fromYaml -}}
{{- $defaults := empty $workload.size | ternary (list "size") list -}}
{{- /* Other charts share global.storageClass, and some take "-" for no class. */ -}}
{{- $global := $root.Values.global.storageClass | default "" | trimPrefix "-" -}}
{{- /* A StatefulSet that was created without that class has to stay without it. */ -}}
{{- $ignoresGlobal := and $global (hasSuffix "(class not set)" (get $annotations "cairn/volumes")) (not (contains "class" (get $annotations "cairn/volume-defaults"))) -}}
{{- $class := $workload.storageClass | default "" | trimPrefix "-" -}}
{{- if not (or $workload.storageClass $ignoresGlobal) -}}
  {{- $class = $global -}}
  {{- $defaults = append $defaults "class" -}}
{{- end -}}
{{ toYaml $sizes }}
claims: {{ toJson $claims }}
storageClass: {{ quote $class }}
volumes: {{ printf "%d x %s (class %s)" (len $claims) $sizes.templateSize ($class | default "not set") | quote }}
volumeDefaults: {{ join "," $defaults | default "none" }}
{{- end }}

{{/*
Space for large objects, such as "77 GiB". Like `cairn admin status`, this leaves out the parity, and the part of a
volume that is too large to be filled, because it takes only one shard of each object. Of each volume, ext4 takes
up to 2.5 %, and Cairn reserves 1/32, but at most 256 MiB.
*/}}
{{- define "cairn.usableSpace" -}}
{{- $profile := ternary "1+0" (include "cairn.profile" .) .Values.dev.enabled | splitList "+" -}}
{{- $groups := list -}}
{{- range include "cairn.workloads" . | fromJsonArray -}}
  {{- if and (has .role (list "storage" "dev")) (eq (.diskClass | default "default") "default") -}}
    {{- $size := mulf (include "cairn.bytes" .size) 0.975 | int64 -}}
    {{- $groups = append $groups (dict "count" (mul .replicas (len .claims)) "bytes" (sub $size (min (div $size 32) 268435456))) -}}
  {{- end -}}
{{- end -}}
{{- $shardBytes := 0 -}}
{{- range $largest := $groups -}}
  {{- $shards := add (first $profile) (last $profile) -}}
  {{- $bytes := 0 -}}
  {{- range $groups -}}
    {{- if gt .bytes $largest.bytes }}{{ $shards = sub $shards .count }}{{ else }}{{ $bytes = add $bytes (mul .count .bytes) }}{{ end -}}
  {{- end -}}
  {{- if gt $shards 0 }}{{ $shardBytes = min (div $bytes $shards) ($shardBytes | default $bytes) }}{{ end -}}
{{- end -}}
{{- $amount := divf (mulf $shardBytes (first $profile)) 1073741824 -}}
{{- $unit := "GiB" -}}
{{- if ge $amount 1024.0 }}{{ $amount = divf $amount 1024 }}{{ $unit = "TiB" }}{{ end -}}
{{- if lt $amount 10.0 }}{{ printf "%.1f" $amount }}{{ else }}{{ int $amount }}{{ end }} {{ $unit -}}
{{- end }}
