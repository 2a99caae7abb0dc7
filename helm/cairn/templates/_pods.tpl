{{/* Security context of all pods. */}}
{{- define "cairn.podSecurityContext" -}}
{{- $openshift := toString .Values.openshift -}}
{{- if or (eq $openshift "true") (and (eq $openshift "auto") (.Capabilities.APIVersions.Has "security.openshift.io/v1")) -}}
{{ omit .Values.podSecurityContext "runAsUser" "runAsGroup" "fsGroup" | toYaml }}
{{- else -}}
{{ toYaml .Values.podSecurityContext }}
{{- end -}}
{{- end }}

{{/* Fields that the specifications of all pods have. Arguments: the root context, and options as in `common`. */}}
{{- define "cairn.podFields" -}}
{{- $root := first . -}}
{{- /* The variables of service links begin with CAIRN_, like settings. */ -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  {{- include "cairn.podSecurityContext" $root | nindent 2 }}
{{- with $root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick (last .) "nodeSelector" "tolerations" "affinity" "priorityClassName" "runtimeClassName" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fields that all containers have. Arguments: the root context and the container's resources. */}}
{{- define "cairn.containerFields" -}}
{{- $values := (first .).Values -}}
{{- with $values.image -}}
image: "{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag }}{{ end }}"
imagePullPolicy: {{ .pullPolicy }}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- toYaml $values.securityContext | nindent 2 }}
resources:
  {{- last . | default dict | toYaml | nindent 2 }}
{{- end }}

{{/* Volume with the token of the service account, for the containers that use the Kubernetes API. */}}
{{- define "cairn.tokenVolume" -}}
- name: token
  projected:
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 600}
      - configMap:
          name: kube-root-ca.crt
          items: [{key: ca.crt, path: ca.crt}]
{{- end }}

{{- define "cairn.tokenMount" -}}
- {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end }}

{{/* Volume with the certificate of a server. Arguments: the root context and the workload. */}}
{{- define "cairn.tlsVolume" -}}
{{- $root := first . -}}
{{- $workload := last . -}}
- name: tls
{{- if $workload.tlsSecret }}
  secret: {secretName: {{ quote $workload.tlsSecret }}}
{{- else }}
  csi:
    driver: csi.cert-manager.io
    readOnly: true
    volumeAttributes:
      {{- range $key, $value := include "cairn.issuerRef" $root | fromYaml }}
      csi.cert-manager.io/issuer-{{ $key }}: {{ quote $value }}
      {{- end }}
      csi.cert-manager.io/common-name: ${POD_NAME}
      csi.cert-manager.io/uri-sans: cairn://{{ include "cairn.clusterName" $root }}/{{ $workload.role }}/${POD_NAME}
      csi.cert-manager.io/key-usages: digital signature,key encipherment,server auth,client auth
      csi.cert-manager.io/duration: {{ mul $root.Values.tls.days 24 }}h
      {{- with (include "cairn.podSecurityContext" $root | fromYaml).fsGroup }}
      csi.cert-manager.io/fs-group: {{ int64 . | quote }}
      {{- end }}
{{- end }}
{{- end }}

{{/* Spread of a workload's pods. All storage groups count together. Arguments: the root context and the workload. */}}
{{- define "cairn.spread" -}}
{{- $root := first . -}}
{{- $workload := last . -}}
{{- $labels := dict "host" "kubernetes.io/hostname" -}}
{{- /* Kubernetes refuses two constraints for one label. */ -}}
{{- if ne $root.Values.zones.nodeLabel $labels.host }}{{ $_ := set $labels "zone" $root.Values.zones.nodeLabel }}{{ end -}}
{{- range $level, $label := $labels }}
- topologyKey: {{ $label }}
  maxSkew: 1
  whenUnsatisfiable: {{ get $workload.spread $level }}
  {{- /* Otherwise the empty nodes of the control plane would keep pods from being scheduled. */}}
  nodeTaintsPolicy: Honor
  labelSelector:
    matchLabels:
      {{- include "cairn.selector" (list $root $workload.role) | nindent 6 }}
{{- end }}
{{- end }}

{{/* Affinity of a workload's pods. Arguments: the root context and the workload. */}}
{{- define "cairn.affinity" -}}
{{- $workload := last . -}}
{{- with $workload.affinity }}{{ toYaml . }}{{ end }}
{{- if not (dig "affinity" "podAntiAffinity" "" $workload) }}
{{- /* The spread alone is outweighed by other preferences of the scheduler, such as free memory. */}}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            {{- include "cairn.selector" (list (first .) $workload.role) | nindent 12 }}
{{- end }}
{{- end }}

{{/* Pod template of a server. Arguments: the root context and the workload. */}}
{{- define "cairn.serverPod" -}}
{{- $root := first . -}}
{{- $workload := last . -}}
{{- $role := $workload.role -}}
{{- $values := $root.Values -}}
{{- $name := include "cairn.name" $root -}}
{{- $servesS3 := has $role (list "gateway" "dev") -}}
{{- $servesWebsites := and $servesS3 $values.website.enabled -}}
{{- $websiteSecrets := and $servesWebsites $values.website.tlsSecrets -}}
{{- $verifiesPods := and $servesS3 (include "cairn.hasPodIdentity" $root) -}}
{{- $backupClaim := and (has $role (list "meta" "dev")) ($values.backup).existingClaim -}}
{{- /* Secrets are mounted as directories, because files with a subPath are never updated. */ -}}
{{- $secrets := dict "metrics" (include "cairn.metricsSecret" $root) -}}
{{- if ne $role "storage" -}}
  {{- with include "cairn.masterKeySecret" $root }}{{ $_ := set $secrets "master-key" . }}{{ end -}}
{{- end -}}
{{- range include "cairn.remotes" (list $root $role) | fromYaml }}{{ if .secret }}{{ $_ := set $secrets .volume .secret }}{{ end }}{{ end -}}
{{- if $servesS3 -}}
  {{- $_ := set $secrets "provisioning" ($values.provisioning.existingSecret | default (printf "%s-provisioning" $name)) -}}
  {{- with include "cairn.s3Secret" $root }}{{ $_ = set $secrets "s3-tls" . }}{{ end -}}
{{- end -}}
{{- $annotations := merge (dict "kubectl.kubernetes.io/default-container" "cairn") ($workload.podAnnotations | default dict) -}}
{{- with $values.rootKeys.secretKey -}}
  {{- $_ := set $annotations "checksum/root-keys" (print $values.rootKeys.accessKey ":" . | sha256sum) -}}
{{- end -}}
{{- if and (eq $role "dev") (not $values.provisioning.existingSecret) -}}
  {{- $_ := set $annotations "checksum/provisioning" (include "cairn.provisioning" $root | sha256sum) -}}
{{- end -}}
metadata:
  labels:
    {{- merge (include "cairn.selector" (list $root $role $workload.group) | fromYaml) ($workload.podLabels | default dict) | toYaml | nindent 4 }}
  annotations:
    {{- toYaml $annotations | nindent 4 }}
spec:
  serviceAccountName: {{ $name }}{{ if $workload.readsZone }}-zone{{ end }}
  {{- include "cairn.podFields" (list $root (set (deepCopy $workload) "affinity" (include "cairn.affinity" . | fromYaml))) | nindent 2 }}
  terminationGracePeriodSeconds: {{ add $workload.stopTimeoutSeconds ($workload.drainDelaySeconds | default 0) 75 }}
  {{- if $workload.topologySpreadConstraints }}
  topologySpreadConstraints:
    {{- toYaml $workload.topologySpreadConstraints | nindent 4 }}
  {{- else if ne $role "dev" }}
  topologySpreadConstraints:
    {{- include "cairn.spread" . | trim | nindent 4 }}
  {{- end }}
  {{- if or $workload.readsZone $workload.initContainers }}
  initContainers:
    {{- if $workload.readsZone }}
    - name: zone
      {{- include "cairn.containerFields" (list $root $workload.resources) | nindent 6 }}
      command: [bash, /scripts/zone.sh, $(NODE_NAME), {{ quote $values.zones.nodeLabel }}, /etc/cairn/zone/zone.toml]
      env:
        - name: NODE_NAME
          valueFrom:
            fieldRef: {fieldPath: spec.nodeName}
      volumeMounts:
        - {name: scripts, mountPath: /scripts, readOnly: true}
        - {name: zone, mountPath: /etc/cairn/zone}
        {{- include "cairn.tokenMount" . | nindent 8 }}
    {{- end }}
    {{- with $workload.initContainers }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
  containers:
    - name: cairn
      {{- include "cairn.containerFields" (list $root $workload.resources) | nindent 6 }}
      {{- $command := list "cairn" (include "cairn.command" .) }}
      {{- if $workload.readsZone }}{{ $command = concat $command (list "--config" "/etc/cairn/zone/zone.toml") }}{{ end }}
      command: {{ toRawJson $command }}
      env:
        {{- include "cairn.env" . | nindent 8 }}
      {{- with $workload.extraEnvFrom }}
      envFrom:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      ports:
        - {name: console, containerPort: 9001}
        {{- if $servesS3 }}
        - {name: s3, containerPort: 9000}
        {{- else }}
        - {name: rpc, containerPort: {{ ternary 9101 9201 (eq $role "meta") }}}
        {{- end }}
        {{- if $servesWebsites }}
        - {name: website, containerPort: 9003}
        {{- end }}
        {{- if $websiteSecrets }}
        - {name: website-tls, containerPort: 9004}
        {{- end }}
      {{- /* No probe uses /-/writable: neither a restart nor fewer endpoints would help a cluster that is not. */}}
      startupProbe:
        httpGet: {path: /-/live, port: console}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 300
      livenessProbe:
        httpGet: {path: /-/live, port: console}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /-/ready, port: console}
        periodSeconds: 3
        timeoutSeconds: 3
        failureThreshold: 3
      {{- if ne $role "dev" }}
      lifecycle:
        preStop:
          exec:
            command: [cairn, admin, node, prepare-stop, --timeout, {{ int $workload.stopTimeoutSeconds }}s]
      {{- end }}
      volumeMounts:
        {{- range $workload.claims }}
        - {name: {{ . }}, mountPath: /var/lib/cairn/{{ . }}}
        {{- end }}
        {{- range $volume, $_ := $secrets }}
        - {name: {{ $volume }}, mountPath: /etc/cairn/{{ $volume }}, readOnly: true}
        {{- end }}
        {{- if ne $role "dev" }}
        - {name: tls, mountPath: /etc/cairn/tls, readOnly: true}
        {{- end }}
        {{- if $servesS3 }}
        - {name: spool, mountPath: /var/spool/cairn}
        {{- end }}
        {{- if $workload.readsZone }}
        - {name: zone, mountPath: /etc/cairn/zone, readOnly: true}
        {{- end }}
        {{- if $backupClaim }}
        - {name: backup-claim, mountPath: {{ include "cairn.backupPath" . }}}
        {{- end }}
        {{- if $websiteSecrets }}
        - {name: websites, mountPath: /etc/cairn/websites, readOnly: true}
        {{- end }}
        {{- if $verifiesPods }}
        {{- include "cairn.tokenMount" . | nindent 8 }}
        {{- end }}
        {{- with $workload.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with $workload.sidecars }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
    {{- range $volume, $secret := $secrets }}
    - name: {{ $volume }}
      secret: {secretName: {{ quote $secret }}}
    {{- end }}
    {{- if ne $role "dev" }}
    {{- include "cairn.tlsVolume" . | nindent 4 }}
    {{- end }}
    {{- if $servesS3 }}
    - name: spool
      emptyDir: { {{- with $workload.spoolSize }}sizeLimit: {{ . }}{{ end -}} }
    {{- end }}
    {{- if $workload.readsZone }}
    - name: zone
      emptyDir: {}
    - name: scripts
      configMap: {name: {{ $name }}-scripts}
    {{- end }}
    {{- with $backupClaim }}
    - name: backup-claim
      persistentVolumeClaim: {claimName: {{ quote . }}}
    {{- end }}
    {{- with $websiteSecrets }}
    - name: websites
      projected:
        sources:
          {{- range . }}
          - secret:
              name: {{ quote . }}
              optional: true
              items: [{key: tls.crt, path: {{ . }}/tls.crt}, {key: tls.key, path: {{ . }}/tls.key}]
          {{- end }}
    {{- end }}
    {{- if or $workload.readsZone $verifiesPods }}
    {{- include "cairn.tokenVolume" . | nindent 4 }}
    {{- end }}
    {{- with $workload.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
