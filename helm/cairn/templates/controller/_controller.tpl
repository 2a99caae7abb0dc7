{{/* "true" unless the release is only a controller for a store elsewhere. */}}
{{- define "cairn.hasStore" -}}
{{ if not .Values.controller.externalConsole }}true{{ end }}
{{- end }}

{{/* Name by which resources choose the controller. It differs between all releases of a Kubernetes cluster. */}}
{{- define "cairn.controllerName" -}}
{{- $name := printf "%s-%s" (include "cairn.name" .) .Release.Namespace -}}
{{- if gt (len $name) 40 }}{{ $name = printf "%s-%s" (trunc 33 $name | trimAll "-") (sha256sum $name | trunc 6) }}{{ end -}}
{{- .Values.controller.name | default $name -}}
{{- end }}

{{/* Issuer of tokens that the provider `kubernetes` of the gateways trusts. */}}
{{- define "cairn.podIssuer" -}}
{{ .Values.podIdentity.issuer | default (print "https://kubernetes.default.svc." .Values.clusterDomain) }}
{{- end }}

{{/* "true" if the gateways have the provider `kubernetes`, which the controller turns on unless it has another one. */}}
{{- define "cairn.hasPodIdentity" -}}
{{- $controller := .Values.controller -}}
{{- $isNeeded := and $controller.enabled $controller.serviceAccounts (not $controller.issuer) (not (.Values.oidc).kubernetes) -}}
{{- if and (include "cairn.hasStore" .) (or .Values.podIdentity.enabled $isNeeded) }}true{{ end -}}
{{- end }}

{{/* Issuer that the roles of service accounts trust. Empty if the controller creates no roles. */}}
{{- define "cairn.controllerIssuer" -}}
{{- $controller := .Values.controller -}}
{{- if $controller.serviceAccounts -}}
  {{- $own := and (include "cairn.hasPodIdentity" .) (include "cairn.podIssuer" .) -}}
  {{- $controller.issuer | default $own | default ((.Values.oidc).kubernetes).issuer | default "" -}}
{{- end -}}
{{- end }}

{{/* Arguments of `cairn controller`, as a YAML list. */}}
{{- define "cairn.controllerArguments" -}}
{{- $controller := .Values.controller -}}
- --name={{ include "cairn.controllerName" . }}
- {{ include "cairn.controllerConsole" . | print "--console-address=" | quote }}
- {{ $controller.endpoint | default (include "cairn.s3Url" .) | print "--endpoint=" | quote }}
- --region={{ .Values.s3.region }}
- "--health-address={{ include "cairn.anyAddress" . }}:8081"
{{- range $namespace := keys ($controller.namespaceLimits | default dict) | concat $controller.namespaces | uniq | sortAlpha }}
{{- with dig "namespaceLimits" $namespace dict $controller | mergeOverwrite (deepCopy $controller.limits) }}
- --namespace={{ $namespace }},buckets={{ int .buckets }},accesses={{ int .accesses }},quota={{ .quota }},public={{ .public }}
  {{- $limits := . }}
  {{- range $key := list "objects" "requestsPerSecond" "bytesPerSecond" }}
    {{- if hasKey $limits $key }}
      {{- $value := get $limits $key -}}
      ,{{ kebabcase $key }}={{ kindIs "string" $value | ternary $value (int64 $value) }}
    {{- end }}
  {{- end }}
  {{- if .compliance }},compliance=true{{ end }}
  {{- if .anyName }},any-name=true{{ end }}
{{- end }}
{{- end }}
{{- range $controller.shares }}
- --share={{ .bucket }}:{{ .namespace }}:{{ .access | default "read" }}
{{- end }}
{{- with include "cairn.controllerIssuer" . }}
- {{ print "--issuer=" . | quote }}
{{- end }}
{{- with $controller.clusterId }}
- --cluster-id={{ . }}
{{- end }}
{{- if $controller.namedOnly }}
- --named-only
{{- end }}
{{- range $volume, $_ := include "cairn.controllerCAs" . | fromYaml }}
- --{{ $volume }}-file=/etc/cairn/{{ $volume }}/ca.crt
{{- end }}
{{- end }}

{{/* Address at which the controller calls the store. It has HTTPS if the certificate of s3.tls has that name. */}}
{{- define "cairn.controllerConsole" -}}
{{- $controller := .Values.controller -}}
{{- $address := include "cairn.consoleAddress" . -}}
{{- $tls := .Values.s3.tls -}}
{{- $isNamed := and $tls.issuerRef (or (not $tls.dnsNames) (has (splitList ":" $address | first) $tls.dnsNames)) -}}
{{- $https := toString $controller.https -}}
{{- if or (eq $https "true") (and (eq $https "auto") $isNamed) }}{{ $address = print "https://" $address }}{{ end -}}
{{- $controller.externalConsole | default $address -}}
{{- end }}

{{/* Secrets whose entry ca.crt the controller reads, by the name of their volume. */}}
{{- define "cairn.controllerCAs" -}}
{{- $controller := .Values.controller -}}
{{- $own := include "cairn.s3Secret" . -}}
{{- with $controller.caSecret | default (and (not $controller.endpoint) $own) }}
{{- /* The Secret of a certificate from a public CA has no such entry. */}}
endpoint-ca: {secretName: {{ quote . }}, optional: {{ empty $controller.caSecret }}}
{{- end }}
{{- with and (include "cairn.controllerConsole" . | hasPrefix "https://") ($own | default $controller.caSecret) }}
console-ca: {secretName: {{ quote . }}}
{{- end }}
{{- end }}

{{/* Ingress rules of the pods that serve S3: for the controller, and for the namespaces whose Secrets name the Service. */}}
{{- define "cairn.controllerIngress" -}}
{{- $controller := .Values.controller -}}
- ports: [{protocol: TCP, port: 9001}]
  from:
    {{- include "cairn.peer" (list . "controller") | nindent 4 }}
{{- if and .Values.networkPolicy.s3From (not $controller.endpoint) }}
- ports: [{protocol: TCP, port: 9000}]
  from:
    {{- if has "*" $controller.namespaces }}
    - namespaceSelector: {}
    {{- else }}
    - namespaceSelector:
        matchExpressions:
          - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson $controller.namespaces }}}
    {{- end }}
{{- end }}
{{- end }}

{{/*
Owner of the installed definitions if that is not this release, and controller.definitions is auto. Helm would refuse
to install over them.
*/}}
{{- define "cairn.otherDefinitions" -}}
{{- if eq (toString .Values.controller.definitions) "auto" -}}
  {{- with lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "buckets.cairn.internal" -}}
    {{- $name := dig "metadata" "annotations" "meta.helm.sh/release-name" "" . -}}
    {{- $namespace := dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" . -}}
    {{- if not $name -}}
      a tool other than Helm
    {{- else if or (ne $name $.Release.Name) (ne $namespace $.Release.Namespace) -}}
      the release {{ $name }} in the namespace {{ $namespace }}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Part of the notes about the controller. */}}
{{- define "cairn.controllerNotes" -}}
{{- $namespaces := .Values.controller.namespaces -}}
The controller {{ include "cairn.controllerName" . }} serves Bucket and BucketAccess in {{ has "*" $namespaces | ternary "all namespaces" (join ", " $namespaces) }}. Teams start with docs/use/kubernetes.md.
{{- if not .Values.controller.clusterId }}
To find the buckets from a rebuilt Kubernetes cluster, you need the id of this one: see "Restore" in docs/operate/kubernetes-buckets.md.
{{- end }}
{{- if and (or .Values.controller.externalConsole (include "cairn.s3Secret" .)) (not (include "cairn.controllerConsole" . | hasPrefix "https://")) }}
WARNING: the controller fetches the keys of applications without HTTPS. See "HTTPS" in docs/operate/kubernetes-buckets.md.
{{- end }}
{{- with include "cairn.otherDefinitions" . }}
The definitions of the two kinds belong to {{ . }}, so this release does not upgrade them.
{{- end }}
{{- end }}
