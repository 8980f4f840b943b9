{{- if .Values.pdb.enabled -}}
# Keeps enough brokers running while Kubernetes nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "mqadmin.name" . }}
  labels: {{- include "mqadmin.labels" (list .) | nindent 4 }}
spec:
  {{- with include "mqadmin.text" .Values.pdb.minAvailable }}
  minAvailable: {{ . }}
  {{- else }}
  maxUnavailable: {{ .Values.pdb.maxUnavailable }}
  {{- end }}
  selector: {{- include "mqadmin.memberSelector" . | nindent 4 }}
{{- end }}
