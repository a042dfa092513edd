apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "skein.name" . }}
  labels: {{- include "skein.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  # An unready server may still vote, or hold the last replica of something.
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels: {{- include "skein.selector" . | nindent 6 }}
