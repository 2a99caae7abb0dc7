{{- if and .Values.controller.enabled .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "cairn.metadata" (list . "controller" "controller") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "cairn.selector" (list . "controller") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "cairn.dnsEgress" . | nindent 4 }}
    {{- include "cairn.apiEgress" . | nindent 4 }}
    {{- with .Values.controller.externalConsole }}
    - ports: [{protocol: TCP, port: {{ splitList ":" . | last }}}]
    {{- else }}
    - ports: [{protocol: TCP, port: 9001}]
      to:
        {{- include "cairn.peer" (list . (include "cairn.frontend" .)) | nindent 8 }}
    {{- end }}
{{- end }}
