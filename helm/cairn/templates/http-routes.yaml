{{- $name := include "cairn.name" . }}
{{- range $port, $route := .Values.httpRoute }}
{{- if .enabled }}
{{- $isS3 := eq $port "s3" }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "cairn.metadata" (list $ $port $port) | nindent 2 }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  parentRefs:
    {{- toYaml .parentRefs | nindent 4 }}
  hostnames: {{ toJson .hosts }}
  rules:
    - matches:
        {{- range ternary (list "/") (include "cairn.consolePaths" $ | fromJsonArray) (ne $port "console") }}
        - path: {type: PathPrefix, value: {{ quote . }}}
        {{- end }}
      backendRefs:
        - group: ""
          kind: Service
          name: {{ $name }}{{ if not $isS3 }}-{{ $port }}{{ end }}
          port: {{ get (dict "s3" (int $.Values.service.port) "console" 9001 "website" 80) $port }}
          weight: 1
      {{- with .timeout }}
      timeouts: {request: {{ . }}}
      {{- end }}
{{- end }}
{{- end }}
