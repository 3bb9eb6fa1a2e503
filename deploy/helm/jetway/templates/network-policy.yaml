{{- /* A rule with an empty `from` would admit everybody, so a port without peers gets no rule. */}}
{{- $isStrict := .Values.networkPolicy.enabled }}
{{- $rules := list }}
{{- $metrics := list (dict "port" "metrics") }}
{{- if .Values.networkPolicy.metricsFrom }}
  {{- $rules = append $rules (dict "from" .Values.networkPolicy.metricsFrom "ports" $metrics) }}
{{- else if not $isStrict }}
  {{- $rules = append $rules (dict "ports" $metrics) }}
{{- end }}
{{- range $name, $import := .Values.imports }}
  {{- $peers := $import.from }}
  {{- if not (or $isStrict (hasKey $import "from")) }}
    {{- $peers = list (dict "podSelector" dict) }}
  {{- end }}
  {{- with $peers }}
    {{- $rules = append $rules (dict "from" . "ports" (list (dict "port" (include "jetway.port" $name)))) }}
  {{- end }}
{{- end }}
{{- if or $isStrict .Values.imports .Values.networkPolicy.metricsFrom }}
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
{{- end }}
