{{- /* Not in the chart's folder crds/, which Helm neither applies at an upgrade nor leaves out by a value. */}}
{{- $controller := .Values.controller }}
{{- if and $controller.enabled $controller.definitions (not (include "cairn.otherDefinitions" .)) }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $definition := $.Files.Get $path | fromYaml }}
{{- $_ := set $definition.metadata "labels" (include "cairn.labels" (list $ "controller") | fromYaml) }}
---
{{ toYaml $definition }}
{{- end }}
{{- end }}
