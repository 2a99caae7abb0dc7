{{- range $workload := include "cairn.workloads" . | fromJsonArray }}
{{- if ne .role "gateway" }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "cairn.metadata" (list $ (list .role .group | compact | join "-") .role .group) | nindent 2 }}
  annotations:
    cairn/volumes: {{ quote .volumes }}
    cairn/volume-defaults: {{ quote .volumeDefaults }}
    {{- if .claims }}
    cairn/volume-size: {{ quote .size }}
    {{- end }}
spec:
  replicas: {{ int .replicas }}
  serviceName: {{ include "cairn.name" $ }}-{{ .role }}
  {{- /* No pod becomes ready before most metadata nodes run. Updates still go one pod at a time. */}}
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  {{- if ne .role "dev" }}
  minReadySeconds: 5
  {{- end }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- include "cairn.selector" (list $ .role .group) | nindent 6 }}
  template:
    {{- include "cairn.serverPod" (list $ .) | nindent 4 }}
  {{- with .claims }}
  volumeClaimTemplates:
    {{- range . }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: {{ . }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $workload.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $workload.templateSize }}}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
