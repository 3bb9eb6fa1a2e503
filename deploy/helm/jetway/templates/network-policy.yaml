{{- /* A rule with an empty `from` would admit everybody, so a port without peers gets no rule. */}}
{{- $rules := list }}
{{- with .Values.networkPolicy.metricsFrom }}
  {{- $rules = append $rules (dict "from" . "ports" (list (dict "port" "metrics"))) }}
{{- end }}
{{- $isLimited := not (empty $rules) }}
{{- range $name, $import := .Values.imports }}
  {{- $isLimited = or $isLimited (hasKey $import "from") }}
  {{- with $import.from }}
    {{- $rules = append $rules (dict "from" . "ports" (list (dict "port" (include "jetway.port" $name)))) }}
  {{- end }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "jetway.name" . }}
  labels: {{ include "jetway.labels" . }}
spec:
  podSelector:
    matchLabels: {{ include "jetway.labels" . }}
  policyTypes: [Ingress]
  ingress: {{ toJson $rules }}
{{- else if $isLimited }}
  {{- fail "`from` and `metricsFrom` limit nothing without a NetworkPolicy: set networkPolicy.enabled" }}
{{- end }}
