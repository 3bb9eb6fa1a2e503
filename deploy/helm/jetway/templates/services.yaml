{{- range $name, $import := .Values.imports }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ quote $name }}
  labels: {{ include "jetway.labels" $ }}
spec:
  selector: {{ include "jetway.labels" $ }}
  ports:
    - {name: tcp, port: {{ int $import.port }}, targetPort: {{ include "jetway.port" $name }}}
{{- end }}
