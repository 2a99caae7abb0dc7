{{- /* Service for clients, up to its ports. Arguments: the root context, name suffix, component and values. */}}
{{- define "cairn.clientService" -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "cairn.metadata" (initial .) | nindent 2 }}
  {{- with (last .).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- range $key, $value := pick (last .) "type" "externalTrafficPolicy" "loadBalancerClass" "loadBalancerSourceRanges" }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  selector:
    {{- include "cairn.selector" (list (first .) (include "cairn.frontend" (first .))) | nindent 4 }}
{{- end }}

{{- if include "cairn.hasStore" . }}
{{- $frontend := include "cairn.frontend" . }}
{{ include "cairn.clientService" (list . "" "s3" .Values.service) }}
  ports:
    - name: s3
      port: {{ int .Values.service.port }}
      targetPort: s3
      appProtocol: {{ include "cairn.s3Scheme" . }}
      {{- with .Values.service.nodePort }}
      nodePort: {{ int . }}
      {{- end }}
{{- if .Values.website.enabled }}
---
{{ include "cairn.clientService" (list . "website" "website" .Values.website.service) }}
  ports:
    - {name: website, port: 80, targetPort: website, appProtocol: http}
    {{- if .Values.website.tlsSecrets }}
    - {name: website-tls, port: 443, targetPort: website-tls, appProtocol: https}
    {{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "cairn.metadata" (list . "console" "console") | nindent 2 }}
spec:
  selector:
    {{- include "cairn.selector" (list . $frontend) | nindent 4 }}
  ports:
    - {name: console, port: 9001, targetPort: console, appProtocol: http}
{{- range $role := ternary (list "dev") (list "meta" "storage") .Values.dev.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "cairn.metadata" (list $ $role $role) | nindent 2 }}
spec:
  clusterIP: None
  {{- /* Nodes have to find each other before they can become ready. */}}
  publishNotReadyAddresses: true
  selector:
    {{- include "cairn.selector" (list $ $role) | nindent 4 }}
  ports:
    - {name: console, port: 9001, targetPort: console, appProtocol: http}
    {{- with get (dict "meta" 9101 "storage" 9201) $role }}
    - {name: rpc, port: {{ . }}, targetPort: rpc, appProtocol: tcp}
    {{- end }}
{{- end }}
{{- end }}
