apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "jetway.name" . }}
  labels: {{ include "jetway.labels" . }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow  # an outage of the mesh doesn't block the drain of a node
  selector:
    matchLabels: {{ include "jetway.labels" . }}
