{{- $name := include "mqadmin.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "mqadmin.labels" (list . .Values.service.labels) | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- range $key := list "loadBalancerSourceRanges" "loadBalancerIP" "externalTrafficPolicy" }}
  {{- with get $.Values.service $key }}
  {{ $key }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: { {{- include "mqadmin.selector" . -}} }
  ports:
    {{- $hasPort := false }}
    {{- range $key, $_ := include "mqadmin.listeners" . | fromYaml }}
    {{- $port := get $.Values.service $key }}
    {{- if $port.enabled }}
    {{- $hasPort = true }}
    - {name: {{ $key }}, port: {{ $port.port }}, targetPort: {{ $key }}{{ with $port.nodePort }}, nodePort: {{ . }}{{ end }}}
    {{- end }}
    {{- end }}
    {{- if not $hasPort }}{{ fail "enable at least one of service.mqtt, service.mqtts, service.ws and service.wss" }}{{ end }}
{{- $sets := dict $name (print $name "-nodes") }}
{{- if include "mqadmin.hasWitness" . }}{{ $_ := set $sets (include "mqadmin.witnessName" .) (include "mqadmin.witnessName" .) }}{{ end }}
{{- range $set, $service := $sets }}
---
# Gives each broker a DNS name such as {{ $set }}-0.{{ $service }}, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $service }}
  labels: {{- include "mqadmin.labels" (list $ (dict "app.kubernetes.io/component" "nodes")) | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: {{ $set }}}
  ports:
    - {name: cluster, port: 44053, targetPort: cluster}
    - {name: http, port: 8888, targetPort: http}
{{- end }}
{{- if .Values.service.api.enabled }}
---
# A service of its own, so that a load balancer for clients does not expose the API.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-api
  labels: {{- include "mqadmin.labels" (list .) | nindent 4 }}
spec:
  selector: { {{- include "mqadmin.selector" . -}} }
  ports:
    - {name: api, port: {{ .Values.service.api.port }}, targetPort: api}
{{- end }}
{{- if (.Values.service.admin).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-admin
  labels: {{- include "mqadmin.labels" (list .) | nindent 4 }}
spec:
  selector: { {{- include "mqadmin.selector" . -}} }
  ports:
    - {name: admin, port: {{ .Values.service.admin.port }}, targetPort: admin}
{{- end }}
