{{- $controller := .Values.controller }}
{{- if $controller.enabled }}
{{- $options := mergeOverwrite (omit .Values.common "resources" | deepCopy) $controller }}
{{- $annotations := $options.podAnnotations | default dict }}
{{- with .Values.rootKeys.secretKey }}
  {{- $_ := set $annotations "checksum/root-keys" (print $.Values.rootKeys.accessKey ":" . | sha256sum) }}
{{- end }}
{{- $authorities := include "cairn.controllerCAs" . | fromYaml }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "cairn.metadata" (list . "controller" "controller") | nindent 2 }}
  annotations:
    cairn/controller: {{ include "cairn.controllerName" . | quote }}
spec:
  replicas: 1
  {{- /* Two pods with different limits would undo each other's changes. Applications work without the controller. */}}
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "cairn.selector" (list . "controller") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "cairn.selector" (list . "controller") | fromYaml) ($options.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with $annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "cairn.name" . }}-controller
      {{- include "cairn.podFields" (list . $options) | nindent 6 }}
      containers:
        - name: controller
          {{- include "cairn.containerFields" (list . $options.resources) | nindent 10 }}
          command: [cairn, controller]
          args:
            {{- include "cairn.controllerArguments" . | nindent 12 }}
          env:
            {{- include "cairn.rootKeysEnv" . | nindent 12 }}
            {{- range $key, $value := ($options.settings).log }}
            - name: CAIRN_LOG_{{ upper $key }}
              value: {{ quote $value }}
            {{- end }}
          ports:
            - {name: health, containerPort: 8081}
          livenessProbe:
            httpGet: {path: /health/live, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/ready, port: health}
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 3
          volumeMounts:
            {{- include "cairn.tokenMount" . | nindent 12 }}
            {{- range $volume, $_ := $authorities }}
            - {name: {{ $volume }}, mountPath: /etc/cairn/{{ $volume }}, readOnly: true}
            {{- end }}
      volumes:
        {{- include "cairn.tokenVolume" . | nindent 8 }}
        {{- range $volume, $secret := $authorities }}
        - name: {{ $volume }}
          secret:
            {{- toYaml $secret | nindent 12 }}
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
{{- end }}
