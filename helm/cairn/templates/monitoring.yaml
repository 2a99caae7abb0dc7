{{- $name := include "cairn.name" . }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- mergeOverwrite (include "cairn.metadata" (list $ "") | fromYaml) (pick . "labels") | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels:
      cairn/release: {{ quote $.Release.Name }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [console, meta, storage]}
  endpoints:
    - port: console
      path: /metrics
      authorization:
        credentials: {name: {{ include "cairn.metricsSecret" $ | quote }}, key: token}
      interval: {{ .interval }}
      relabelings:
        {{- /* One job for all roles, by which the alerts and the dashboard select this release. */}}
        - {action: replace, targetLabel: job, replacement: {{ $name }}}
{{- end }}
{{- end }}
{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- mergeOverwrite (include "cairn.metadata" (list $ "") | fromYaml) (pick . "labels") | toYaml | nindent 2 }}
spec:
  {{- $selector := printf "job=%q,namespace=%q" $name $.Release.Namespace }}
  {{- $.Files.Get "files/alerts.yaml" | replace "job=\"cairn\"" $selector | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- mergeOverwrite (include "cairn.metadata" (list $ "dashboard") | fromYaml) (pick . "labels" "annotations") | toYaml | nindent 2 }}
data:
  cairn.json: |
    {{- $.Files.Get "files/dashboard.json" | trim | nindent 4 }}
{{- end }}
{{- end }}
