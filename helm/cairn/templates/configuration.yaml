{{- if include "cairn.hasStore" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "cairn.metadata" (list . "scripts") | nindent 2 }}
data:
  {{- (.Files.Glob "files/{api,secrets,renew,zone,test}.sh").AsConfig | nindent 2 }}
{{- if not .Values.dev.enabled }}
{{- $meta := print (include "cairn.name" .) "-meta" }}
{{- $members := list }}
{{- range until (int .Values.meta.replicas) }}
  {{- $members = append $members (printf "%s-%d=%s-%d.%s.%s:9101" $meta . $meta . $meta (include "cairn.domain" $)) }}
{{- end }}
---
{{- /* Settings that matter only to pods that start later. In the pod templates, a change would restart all pods. */}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "cairn.metadata" (list . "cluster") | nindent 2 }}
data:
  members: {{ join "," $members | quote }}
  storage-nodes: {{ include "cairn.drivesOfPods" . | fromJsonArray | len | quote }}
  replace-lost: {{ eq (toString .Values.storage.replaceLost) "true" | quote }}
  replace-lost-if-new: {{ eq (toString .Values.storage.replaceLost) "ifNew" | quote }}
{{- end }}
{{- if not .Values.provisioning.existingSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "cairn.metadata" (list . "provisioning") | nindent 2 }}
data:
  provisioning.json: {{ include "cairn.provisioning" . | b64enc }}
{{- end }}
{{- with .Values.rootKeys }}
{{- if .accessKey }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "cairn.metadata" (list $ "root-from-values") | nindent 2 }}
data:
  {{ quote .accessKeyEntry }}: {{ b64enc .accessKey | quote }}
  {{ quote .secretKeyEntry }}: {{ b64enc .secretKey | quote }}
{{- if not (or .existingStorageSecret $.Values.dev.enabled) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "cairn.metadata" (list $ "storage-keys-from-values") | nindent 2 }}
data:
  access-key: {{ b64enc "cairn-storage" | quote }}
  secret-key: {{ print "cairn-storage:" .secretKey | sha256sum | b64enc | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
