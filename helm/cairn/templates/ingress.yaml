{{- $name := include "cairn.name" . }}
{{- range $port, $ingress := .Values.ingress }}
{{- if .enabled }}
{{- $isS3 := eq $port "s3" }}
{{- $annotations := .annotations | default dict | deepCopy }}
{{- if and $isS3 (include "cairn.s3Secret" $) }}
  {{- $_ := merge $annotations (dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS") }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "cairn.metadata" (list $ $port $port) | nindent 2 }}
  {{- with $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls:
    - secretName: {{ quote .tlsSecret }}
      hosts: {{ toJson .hosts }}
  {{- end }}
  rules:
    {{- range .hosts }}
    - host: {{ quote . }}
      http:
        paths:
          {{- range ternary (list "/") (include "cairn.consolePaths" $ | fromJsonArray) (ne $port "console") }}
          - path: {{ quote . }}
            pathType: Prefix
            backend:
              service:
                name: {{ $name }}{{ if not $isS3 }}-{{ $port }}{{ end }}
                port: {name: {{ $port }}}
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
