{{- if (.Values.networkPolicy).enabled -}}
{{- $name := include "mqadmin.name" . -}}
{{- $policy := .Values.networkPolicy -}}
{{- $clientPorts := list -}}
{{- range $key, $_ := include "mqadmin.listeners" . | fromYaml -}}
  {{- if (get $.Values.service $key).enabled }}{{ $clientPorts = append $clientPorts (dict "port" $key) }}{{ end -}}
{{- end -}}
{{- $rules := list (list $clientPorts $policy.clientsFrom) (list (list (dict "port" "http")) $policy.metricsFrom) -}}
{{- if .Values.service.api.enabled }}{{ $rules = append $rules (list (list (dict "port" "api")) $policy.apiFrom) }}{{ end -}}
{{- if (.Values.service.admin).enabled }}{{ $rules = append $rules (list (list (dict "port" "admin")) $policy.adminFrom) }}{{ end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "mqadmin.labels" (list .) | nindent 4 }}
spec:
  podSelector: {{- include "mqadmin.memberSelector" . | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: cluster}]
      from:
        - podSelector: {{- include "mqadmin.memberSelector" . | nindent 12 }}
    {{- range $rules }}
    - ports: {{ first . | toJson }}
      {{- with last . }}
      from: {{- toYaml . | nindent 8 }}
        - podSelector: {matchLabels: {app.kubernetes.io/name: {{ $name }}-test}}
      {{- end }}
    {{- end }}
    {{- with $policy.extraIngress }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}
