{{- if include "cairn.hasBuiltinCA" . }}
{{- $name := include "cairn.name" . }}
{{- $metadata := include "cairn.metadata" (list . "renew" "renew") }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $metadata | nindent 2 }}
rules:
  {{- include "cairn.renewalRules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-renew}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-renew, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- $metadata | nindent 2 }}
spec:
  schedule: {{ quote .Values.tls.builtin.renewSchedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600
      template:
        {{- $env := include "cairn.variables" (include "cairn.secretsVariables" . | fromYaml) }}
        {{- include "cairn.jobPod" (dict "root" . "component" "renew" "usesAPI" true "env" $env) | nindent 8 }}
{{- end }}
