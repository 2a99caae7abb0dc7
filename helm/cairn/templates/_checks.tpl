{{/* Reasons for refusing an upgrade, which the setup hook prints too. */}}
{{- define "cairn.refusals" -}}
CANNOT_REMOVE: >-
  Its pods hold the metadata. Do not change dev.enabled or fullnameOverride; to replace the store, install a
  second release.
CANNOT_SHRINK: >-
  Metadata nodes that are stopped still count for the majority. Keep the number, or see "Scaling" in
  docs/operate/kubernetes.md.
CANNOT_CHANGE: >-
  Kubernetes cannot change the number or the class of a pod's volumes. Keep drives and storageClass. To move the
  data to other volumes, see "Scaling" in docs/operate/kubernetes.md.
{{- end }}

{{/* Default secret keys of Cairn and of other S3 servers. */}}
{{- define "cairn.wellKnownKeys" -}}
cairnadmin minioadmin rustfsadmin test minio123 password changeme
{{- end }}

{{/* Number of bytes in a quantity of Kubernetes or a size of Cairn. */}}
{{- define "cairn.bytes" -}}
{{- $text := kindIs "string" . | ternary . (toJson .) | replace "_" "" | lower -}}
{{- $units := dict "k" 1e3 "m" 1e6 "g" 1e9 "t" 1e12 "ki" 1024 "mi" 1048576 "gi" 1073741824 "ti" 1099511627776 -}}
{{- mulf (regexFind "^[0-9.]+" $text) (get $units (regexFind "[kmgt]i?" $text) | default 1) | int64 -}}
{{- end }}

{{/* Refuses a value of `storage` that would apply to no volume. */}}
{{- define "cairn.checkStorageDefaults" -}}
{{- $groups := .Values.storage.groups | default list -}}
{{- range $key, $default := dict "replicas" "4" "drives" "1" "size" "" "storageClass" "" -}}
  {{- $value := get $.Values.storage $key | default $default | toString -}}
  {{- $isUsed := empty $groups -}}
  {{- range $groups }}{{ if eq (get . $key | default $value | toString) $value }}{{ $isUsed = true }}{{ end }}{{ end -}}
  {{- if eq $value $default -}}
  {{- else if $.Values.dev.enabled -}}
    {{- fail (printf "storage.%s has no effect with dev.enabled. The single pod has one volume: set dev.size and dev.storageClass." $key) -}}
  {{- else if not $isUsed -}}
    {{- fail (printf "storage.%s is %s, but has no effect, because each entry of storage.groups has its own %s. Change it there." $key $value $key) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkCommand" -}}
{{- if and (eq (toString .Values.dev.command) "serve") (include "cairn.isForTests" .) -}}
  {{- fail "dev.command is serve, but `cairn serve` refuses dev.inMemory, settings.dev and well-known root keys. Remove those, or dev.command." -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkStorage" -}}
{{- $profile := include "cairn.profile" . -}}
{{- if eq $profile "1+0" -}}
  {{- fail "storage.profile 1+0 has no parity: every restart of a pod would make objects unreadable, and a lost volume would lose them. Use 2+2, or dev.enabled for a store without redundancy." -}}
{{- end -}}
{{- $names := list -}}
{{- $remark := "" -}}
{{- range include "cairn.groups" . | fromJsonArray -}}
  {{- if has .name $names }}{{ fail (printf "storage.groups has two entries with the name %s." .name) }}{{ end -}}
  {{- $names = append $names .name -}}
  {{- if ne (.diskClass | default "default") "default" -}}
    {{- $remark = " Groups with a diskClass do not count." -}}
  {{- end -}}
{{- end -}}
{{- $parity := splitList "+" $profile | last | int -}}
{{- $width := add (splitList "+" $profile | first) $parity -}}
{{- $drives := include "cairn.drivesOfPods" . | fromJsonArray -}}
{{- $replicas := len $drives -}}
{{- $places := 0 -}}
{{- range $drives }}{{ $places = add $places (min . $parity) }}{{ end -}}
{{- if lt (int $replicas) 3 -}}
  {{- fail (printf "The storage has %d replicas in all, but needs at least 3: a write needs two storage nodes, so writes would fail whenever a pod restarts. Add replicas, or use dev.enabled.%s" $replicas $remark) -}}
{{- else if lt (int $places) (int $width) -}}
  {{- fail (printf "storage.profile %s needs %d volumes, of which at most %d in each pod count, but the values have %d: objects would be unreadable while a pod restarts. Raise storage.replicas or those of a group, or choose a narrower profile.%s" $profile $width $parity $places $remark) -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkCluster" -}}
{{- if not (has (int .Values.meta.replicas) (list 3 5)) -}}
  {{- fail (printf "meta.replicas must be 3 or 5, not %d: fewer than 3 lose their majority whenever a pod restarts, and an even number survives no more failures than the odd one below it. For a single pod, use dev.enabled." (int .Values.meta.replicas)) -}}
{{- end -}}
{{- include "cairn.checkStorage" . -}}
{{- include "cairn.checkTLS" . -}}
{{- with .Values.gateway.autoscaling -}}
  {{- if and .enabled (gt (int .minReplicas) (int .maxReplicas)) -}}
    {{- fail "gateway.autoscaling.minReplicas is greater than maxReplicas." -}}
  {{- end -}}
{{- end -}}
{{- if or (has .Values.rootKeys.secretKey (include "cairn.wellKnownKeys" . | splitList " ")) (eq .Values.rootKeys.accessKey "cairnadmin") -}}
  {{- fail "rootKeys has a well-known key, so anybody could use the store. Choose random ones, or leave both keys empty to have them generated." -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkTLS" -}}
{{- $tls := .Values.tls -}}
{{- range $role, $secret := $tls.existing -}}
  {{- if ne (eq $tls.mode "existing") (not (empty $secret)) -}}
    {{- fail (printf "tls.existing.%s must name a Secret if tls.mode is existing, and only then." $role) -}}
  {{- end -}}
{{- end -}}
{{- if and (ne $tls.mode "certManager") (or $tls.certManager.issuerRef $tls.certManager.csiDriver) -}}
  {{- fail "tls.certManager has no effect unless tls.mode is certManager." -}}
{{- end -}}
{{- if and (ne $tls.mode "builtin") $tls.builtin.existingCASecret -}}
  {{- fail "tls.builtin.existingCASecret has no effect unless tls.mode is builtin." -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkSecrets" -}}
{{- with .Values.rootKeys -}}
  {{- if ne (empty .accessKey) (empty .secretKey) }}{{ fail "Set both rootKeys.accessKey and rootKeys.secretKey, or neither." }}{{ end -}}
  {{- if and .accessKey .existingSecret }}{{ fail "Set either rootKeys.existingSecret or the keys themselves, not both." }}{{ end -}}
{{- end -}}
{{- with .Values.vault -}}
  {{- if ne (empty .address) (empty .existingSecret) }}{{ fail "Set both vault.address and vault.existingSecret, or neither." }}{{ end -}}
{{- end -}}
{{- with .Values.alerts -}}
  {{- if and (toJson . | contains "Entry\":") (not .existingSecret) }}{{ fail "The entries in alerts need alerts.existingSecret." }}{{ end -}}
{{- end -}}
{{- with .Values.provisioning -}}
  {{- if and .existingSecret (or .accounts .users .keys .buckets) -}}
    {{- fail "provisioning.existingSecret replaces provisioning.accounts, users, keys and buckets: move them into its file." -}}
  {{- end -}}
{{- end -}}
{{- with .Values.s3.tls -}}
  {{- if and .existingSecret .issuerRef }}{{ fail "Set either s3.tls.existingSecret or s3.tls.issuerRef, not both." }}{{ end -}}
  {{- if and .dnsNames (not .issuerRef) }}{{ fail "s3.tls.dnsNames has no effect without s3.tls.issuerRef." }}{{ end -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkBackup" -}}
{{- $backup := .Values.backup -}}
{{- $isCluster := not .Values.dev.enabled -}}
{{- $workload := include "cairn.workloads" . | fromJsonArray | first -}}
{{- if eq (empty $backup.destination) (empty $backup.existingClaim) -}}
  {{- fail "Set either backup.destination for a bucket, or backup.existingClaim for a volume." -}}
{{- end -}}
{{- if $workload.inMemory -}}
  {{- fail "backup needs a store on a volume: remove dev.inMemory." -}}
{{- end -}}
{{- $determined := (include "cairn.backup" $backup | fromYaml).settings -}}
{{- range $key, $_ := dig "settings" "backup" dict $workload -}}
  {{- if hasKey $determined $key -}}
    {{- fail (printf "The values under backup replace settings.backup.%s of %s: remove that setting." $key $workload.name) -}}
  {{- end -}}
{{- end -}}
{{- if and $backup.restorePoint (not .Values.masterKey.existingSecret) -}}
  {{- fail "backup.restorePoint needs the master key of the store that was backed up, and a generated one could not decrypt the backup. Put your copy into a Secret with `kubectl create secret generic NAME --from-file=master.key`, and set masterKey.existingSecret to its name." -}}
{{- end -}}
{{- if and $isCluster $backup.existingClaim -}}
  {{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace $backup.existingClaim -}}
    {{- if not (has "ReadWriteMany" .spec.accessModes) -}}
      {{- fail (printf "All metadata pods mount the claim %s, so it needs the access mode ReadWriteMany. Use another claim, or a bucket." .metadata.name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- with dig "resources" "limits" "memory" "" $workload -}}
  {{- if lt (include "cairn.bytes" . | int64) 536870912 -}}
    {{- fail (printf "The memory limit of %s is %v, but it needs at least 512Mi to make and restore backups." $workload.name .) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkEvents" -}}
{{- $targets := .Values.events.targets | default dict -}}
{{- $needed := dict "kafka" "topic" "mqtt" "topic" "nats" "subject" "amqp" "routingKey" "redis" "stream"
  "postgresql" "table username" "sqs" "accessKey secretKeyEntry" -}}
{{- range $name, $target := $targets -}}
  {{- if ne (empty .existingSecret) (keys . | join " " | contains "Entry" | not) -}}
    {{- fail (printf "Set events.targets.%s.existingSecret together with one of its entries, such as tokenEntry." $name) -}}
  {{- end -}}
  {{- range get $needed .type | splitList " " | compact -}}
    {{- if not (hasKey $target .) }}{{ fail (printf "The type %s needs events.targets.%s.%s." $target.type $name .) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- with .Values.audit.target -}}
  {{- if not (hasKey $targets .) }}{{ fail "audit.target must be a name in events.targets." }}{{ end -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkIdentity" -}}
{{- if and .Values.podIdentity.enabled (.Values.oidc).kubernetes -}}
  {{- fail "podIdentity adds the provider kubernetes: give the entry of oidc another name." -}}
{{- end -}}
{{- range $name, $_ := .Values.oidc -}}
  {{- if ne (empty .existingSecret) (empty (or .caEntry .tokenEntry .jwksEntry .clientSecretEntry)) -}}
    {{- fail (printf "Set oidc.%s.existingSecret together with caEntry, tokenEntry, jwksEntry or clientSecretEntry." $name) -}}
  {{- end -}}
{{- end -}}
{{- with .Values.ldap -}}
  {{- if ne (empty .url) (empty .userBase) }}{{ fail "Set both ldap.url and ldap.userBase, or neither." }}{{ end -}}
  {{- if ne (empty .existingSecret) (empty (or .bindDn .caEntry)) -}}
    {{- fail "Set ldap.existingSecret together with bindDn or caEntry." -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkExposure" -}}
{{- with .Values.console.publicUrl -}}
  {{- if not $.Values.console.s3Url -}}
    {{- fail "Set console.s3Url together with console.publicUrl: browsers exchange objects directly with the S3 API." -}}
  {{- end -}}
  {{- $isRouted := or $.Values.ingress.console.enabled $.Values.httpRoute.console.enabled -}}
  {{- if and $isRouted (has (urlParse .).path (list "" "/")) (not (has "/" $.Values.console.exposedPaths)) -}}
    {{- fail "Give console.publicUrl a path such as /console/. Or add / to console.exposedPaths, which exposes the whole port." -}}
  {{- end -}}
{{- end -}}
{{- range $kind := list "ingress" "httpRoute" -}}
  {{- $both := get $.Values $kind -}}
  {{- range $name, $route := $both -}}
    {{- if and .enabled (not .hosts) }}{{ fail (printf "%s.%s.hosts must list at least one host." $kind $name) }}{{ end -}}
    {{- if and .enabled (eq $kind "httpRoute") (not .parentRefs) -}}
      {{- fail (printf "httpRoute.%s.parentRefs must name a Gateway." $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.s3.proxyProtocol (not .Values.s3.trustedProxies) -}}
  {{- fail "s3.proxyProtocol needs the addresses of the proxies in s3.trustedProxies." -}}
{{- end -}}
{{- range $path, $_ := dict "service" .Values.service "website.service" .Values.website.service -}}
  {{- if and (eq .type "ClusterIP") (or .nodePort .externalTrafficPolicy) -}}
    {{- fail (printf "nodePort and externalTrafficPolicy need %s.type NodePort or LoadBalancer." $path) -}}
  {{- end -}}
  {{- if and (ne .type "LoadBalancer") (or .loadBalancerClass .loadBalancerSourceRanges) -}}
    {{- fail (printf "loadBalancerClass and loadBalancerSourceRanges need %s.type LoadBalancer." $path) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- define "cairn.checkWebsite" -}}
{{- $website := .Values.website -}}
{{- $taken := list -}}
{{- range list .Values.ingress.s3 .Values.ingress.console .Values.httpRoute.s3 .Values.httpRoute.console -}}
  {{- if .enabled }}{{ $taken = concat $taken .hosts }}{{ end -}}
{{- end -}}
{{- range $kind := list "ingress" "httpRoute" -}}
  {{- $route := (get $.Values $kind).website -}}
  {{- if $route.enabled -}}
    {{- if not $website.enabled }}{{ fail (printf "%s.website needs website.enabled." $kind) }}{{ end -}}
    {{- if $website.redirectToHttps -}}
      {{- fail (printf "%s.website reaches the pods by HTTP, so website.redirectToHttps could loop. Let the proxy redirect." $kind) -}}
    {{- end -}}
    {{- range $route.hosts -}}
      {{- if has . $taken -}}
        {{- fail (printf "%s is a host of the S3 API or the console. Websites run their own scripts, so they need another host." .) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and $website.redirectToHttps (or (not $website.tlsSecrets) (eq (toString $website.publicProtocol) "http")) -}}
  {{- fail "website.redirectToHttps needs website.tlsSecrets, and a publicProtocol other than http." -}}
{{- end -}}
{{- end }}

{{/* Checks the memory limit of a workload, which is the argument. */}}
{{- define "cairn.checkMemory" -}}
{{- $limit := dig "resources" "limits" "memory" "" . -}}
{{- if $limit -}}
  {{- $bytes := include "cairn.bytes" $limit | int64 -}}
  {{- if lt $bytes 268435456 -}}
    {{- fail (printf "The memory limit of %s is %v, but it needs at least 256Mi: it would be killed under load." .name $limit) -}}
  {{- end -}}
  {{- $budget := dig "settings" "engine" "budget_bytes" 0 . -}}
  {{- if and (has .role (list "gateway" "dev")) (gt (mul 2 (include "cairn.bytes" $budget)) $bytes) -}}
    {{- fail (printf "engine.budget_bytes of %s is more than half of its memory limit of %v: it would be killed under load. Raise the limit, or remove the setting." .name $limit) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Compares the values with the running StatefulSets. Without a cluster, only the setup hook can do this. */}}
{{- define "cairn.checkUpgrade" -}}
{{- $refusals := include "cairn.refusals" . | fromYaml -}}
{{- $wanted := dict -}}
{{- range include "cairn.workloads" . | fromJsonArray }}{{ $_ := set $wanted .name . }}{{ end -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- $name := .metadata.name -}}
  {{- $volumes := dig "metadata" "annotations" "cairn/volumes" "" . -}}
  {{- if and $volumes (eq (dig "metadata" "labels" "cairn/release" "" .) $.Release.Name) -}}
    {{- $new := get $wanted $name -}}
    {{- /* The setup hook drains storage pods. */ -}}
    {{- $isStorage := eq (dig "metadata" "labels" "app.kubernetes.io/component" "" .) "storage" -}}
    {{- if not $new -}}
      {{- if not $isStorage }}{{ fail (printf "%s would be removed. %s" $name $refusals.CANNOT_REMOVE) }}{{ end -}}
    {{- else if and (not $isStorage) (lt (int $new.replicas) (int .spec.replicas)) -}}
      {{- fail (printf "%s would shrink from %d to %d replicas. %s" $name (int .spec.replicas) (int $new.replicas) $refusals.CANNOT_SHRINK) -}}
    {{- else if ne $new.volumes $volumes -}}
      {{- fail (printf "The volumes of %s would change from %s to %s. %s" $name $volumes $new.volumes $refusals.CANNOT_CHANGE) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
