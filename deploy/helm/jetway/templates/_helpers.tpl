{{- define "jetway.name" -}}
{{ printf "%s-gateway" .Release.Name | quote }}
{{- end }}

{{- define "jetway.labels" -}}
{{ dict "app.kubernetes.io/name" "jetway" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{/* The name of an import's port. Its number changes when imports are added, and each pod resolves the name
     to its own number. So no connection reaches the wrong service during an upgrade. */}}
{{- define "jetway.port" -}}
p{{ sha256sum . | trunc 14 }}
{{- end }}

{{/* Kubernetes would expand $(NAME) in an argument. */}}
{{- define "jetway.argument" -}}
{{ replace "$" "$$" . | quote }}
{{- end }}
