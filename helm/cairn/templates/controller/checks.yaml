{{- /* Refuses values of the controller that are unsafe or contradict each other. Renders nothing. */ -}}
{{- $controller := .Values.controller -}}
{{- if $controller.externalConsole -}}
  {{- if not (and $controller.enabled $controller.endpoint .Values.rootKeys.existingSecret) -}}
    {{- fail "controller.externalConsole needs controller.enabled, the store's S3 URL in controller.endpoint, and its root keys in rootKeys.existingSecret." -}}
  {{- end -}}
  {{- $ofStore := dict "dev" .Values.dev.enabled "backup" .Values.backup "alerts" .Values.alerts "podIdentity" .Values.podIdentity.enabled -}}
  {{- $_ := set $ofStore "s3.tls" (include "cairn.s3Secret" .) -}}
  {{- $_ = set $ofStore "tls" (ne .Values.tls.mode "builtin") -}}
  {{- range $name, $entries := pick .Values.provisioning "accounts" "users" "keys" "buckets" "existingSecret" -}}
    {{- $_ = set $ofStore (print "provisioning." $name) $entries -}}
  {{- end -}}
  {{- range $section, $parts := pick .Values "ingress" "httpRoute" "monitoring" -}}
    {{- range $name, $part := omit $parts "existingSecret" }}{{ $_ = set $ofStore (print $section "." $name) ($part).enabled }}{{ end -}}
  {{- end -}}
  {{- range $name, $isSet := $ofStore -}}
    {{- if $isSet }}{{ fail (printf "With controller.externalConsole, the release has no store, so %s has no effect." $name) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- if $controller.enabled -}}
  {{- $servesAll := has "*" $controller.namespaces -}}
  {{- $named := keys ($controller.namespaceLimits | default dict) -}}
  {{- range $controller.shares }}{{ $named = append $named .namespace }}{{ end -}}
  {{- range $named -}}
    {{- if not (or $servesAll (has . $controller.namespaces)) -}}
      {{- fail (printf "controller.namespaceLimits or controller.shares names the namespace %s, which is not in controller.namespaces." .) -}}
    {{- end -}}
  {{- end -}}
  {{- if and .Values.networkPolicy.enabled .Values.networkPolicy.s3From .Values.s3.trustedProxies (not $controller.endpoint) -}}
    {{- fail "The controller would open S3 to the pods of its namespaces, past networkPolicy.s3From, and pods within s3.trustedProxies could then claim to be any client. Set controller.endpoint to the URL of the proxy. Or set it to that of the Service, and add the namespaces to s3From yourself." -}}
  {{- end -}}
  {{- if and (eq (toString $controller.https) "true") (not (include "cairn.s3Secret" .)) -}}
    {{- fail "controller.https needs s3.tls. For an external store, begin controller.externalConsole with https://." -}}
  {{- end -}}
  {{- $name := include "cairn.controllerName" . -}}
  {{- with lookup "apps/v1" "Deployment" .Release.Namespace (print (include "cairn.name" .) "-controller") -}}
    {{- $old := dig "metadata" "annotations" "cairn/controller" $name . -}}
    {{- if ne $old $name -}}
      {{- fail (printf "The controller's name would change from %s to %s. It would no longer serve its resources, nor revoke their keys. Keep controller.name, or delete the Deployment %s first." $old $name .metadata.name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
