{{- $name := include "cairn.name" . }}
{{- if and (not .Values.dev.enabled) (eq .Values.tls.mode "certManager") }}
{{- if not .Values.tls.certManager.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "cairn.metadata" (list . "self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "cairn.metadata" (list . "ca") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ include "cairn.clusterName" . | quote }}
  secretName: {{ $name }}-ca-certificate
  duration: 87600h
  {{- /* With a new key, pods with renewed certificates would not trust the others. */}}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {group: cert-manager.io, kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "cairn.metadata" (list . "ca") | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}-ca-certificate}
{{- end }}
{{- range include "cairn.workloads" . | fromJsonArray }}
{{- if .tlsSecret }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "cairn.metadata" (list $ (list .role .group | compact | join "-") .role .group) | nindent 2 }}
spec:
  secretName: {{ .tlsSecret }}
  commonName: {{ .name }}
  uris:
    - cairn://{{ include "cairn.clusterName" $ }}/{{ .role }}/{{ .name }}-*
  usages: [digital signature, server auth, client auth]
  duration: {{ mul $.Values.tls.days 24 }}h
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  issuerRef:
    {{- include "cairn.issuerRef" $ | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.s3.tls.issuerRef }}
{{- $service := printf "%s.%s" $name $.Release.Namespace }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "cairn.metadata" (list $ "s3" "s3") | nindent 2 }}
spec:
  secretName: {{ include "cairn.s3Secret" $ }}
  dnsNames:
    {{- $names := list $name $service (print $service ".svc") (print $name "." (include "cairn.domain" $)) }}
    {{- if $.Values.controller.enabled }}{{ $names = append $names (print $name "-console." (include "cairn.domain" $)) }}{{ end }}
    {{- $.Values.s3.tls.dnsNames | default $names | toYaml | nindent 4 }}
  issuerRef:
    {{- toYaml . | nindent 4 }}
{{- end }}
