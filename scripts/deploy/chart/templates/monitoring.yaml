{{- if .Values.serviceMonitor.create -}}
{{- $name := include "mqadmin.name" . -}}
{{- $labels := include "mqadmin.labels" (list . .Values.serviceMonitor.labels) | fromYaml -}}
# The headless service also lists the pods that are not ready, whose metrics say why.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: { {{- include "mqadmin.selector" . }}, app.kubernetes.io/component: nodes}
  endpoints:
    - {port: http, path: /metrics, interval: 15s}
{{- if .Values.serviceMonitor.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yaml" | replace "job=\"mqadmin\"" (printf "job=%q" $name) | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
