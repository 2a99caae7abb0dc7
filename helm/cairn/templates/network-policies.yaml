{{- /* Peer for pods of this release. Arguments: the root context, then their components. */}}
{{- define "cairn.peer" -}}
- podSelector:
    matchLabels:
      {{- include "cairn.selector" (list (first .)) | nindent 6 }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: {{ rest . | toJson }}}
{{- end }}

{{- $policy := .Values.networkPolicy }}
{{- if and $policy.enabled (include "cairn.hasStore" .) }}
{{- range $role := ternary (list "dev") (list "meta" "storage" "gateway") .Values.dev.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "cairn.metadata" (list $ $role $role) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cairn.selector" (list $ $role) | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- if has $role (list "meta" "storage") }}
    - ports:
        - {protocol: TCP, port: {{ ternary 9101 9201 (eq $role "meta") }}}
        {{- /* Processes compare their root keys through this port, and pass on commands such as `log-level`. */}}
        - {protocol: TCP, port: 9001}
      from:
        {{- include "cairn.peer" (list $ "meta" "storage" "gateway") | nindent 8 }}
    {{- else }}
    - ports:
        - {protocol: TCP, port: 9000}
        {{- if or $.Values.ingress.console.enabled $.Values.httpRoute.console.enabled }}
        - {protocol: TCP, port: 9001}
        {{- end }}
      {{- with $policy.s3From }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{protocol: TCP, port: 9000}, {protocol: TCP, port: 9001}]
      from:
        {{- include "cairn.peer" (list $ "setup" "test") | nindent 8 }}
    {{- if eq $role "gateway" }}
    {{- /* The process that receives `top`, `requests`, `trace` or `log-level` calls all gateways. */}}
    - ports: [{protocol: TCP, port: 9001}]
      from:
        {{- include "cairn.peer" (list $ "meta" "gateway") | nindent 8 }}
    {{- end }}
    {{- if $.Values.controller.enabled }}
    {{- include "cairn.controllerIngress" $ | nindent 4 }}
    {{- end }}
    {{- if $.Values.website.enabled }}
    - ports:
        - {protocol: TCP, port: 9003}
        {{- if $.Values.website.tlsSecrets }}
        - {protocol: TCP, port: 9004}
        {{- end }}
      {{- with $policy.websiteFrom | default $policy.s3From }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- end }}
    {{- with $policy.consoleFrom }}
    - ports: [{protocol: TCP, port: 9001}]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
  egress:
    {{- include "cairn.dnsEgress" $ | nindent 4 }}
    {{- if ne $role "dev" }}
    - ports: [{protocol: TCP, port: 9001}, {protocol: TCP, port: 9101}, {protocol: TCP, port: 9201}]
      to:
        {{- include "cairn.peer" (list $ "meta" "storage") | nindent 8 }}
    {{- end }}
    {{- if has $role (list "meta" "gateway") }}
    - ports: [{protocol: TCP, port: 9001}]
      to:
        {{- include "cairn.peer" (list $ "gateway") | nindent 8 }}
    {{- end }}
    {{- if or (and (eq $role "storage") (include "cairn.readsZones" $)) (and (eq $role (include "cairn.frontend" $)) (include "cairn.hasPodIdentity" $)) }}
    {{- include "cairn.apiEgress" $ | nindent 4 }}
    {{- end }}
    {{- range include "cairn.remotes" (list $ $role) | fromYaml }}
    {{- range toStrings .url }}
    - ports: [{protocol: TCP, port: {{ include "cairn.port" . }}}]
    {{- end }}
    {{- end }}
    {{- with $policy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- if include "cairn.hasBuiltinCA" . }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "cairn.metadata" (list . "renew" "renew") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cairn.selector" (list . "renew") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "cairn.dnsEgress" . | nindent 4 }}
    {{- include "cairn.apiEgress" . | nindent 4 }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "cairn.metadata" (list . "test" "test") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cairn.selector" (list . "test") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- if .Values.test.extraEndpoints }}
    {{- /* These endpoints can be anywhere. */}}
    - {}
    {{- else }}
    {{- include "cairn.dnsEgress" . | nindent 4 }}
    - ports: [{protocol: TCP, port: 9000}, {protocol: TCP, port: 9001}]
      to:
        {{- include "cairn.peer" (list . (include "cairn.frontend" .)) | nindent 8 }}
    {{- end }}
{{- end }}
