{{- $name := include "mqadmin.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: { {{- include "mqadmin.labelsWith" (list . .Values.service.labels) -}} }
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
  selector: { {{- include "mqadmin.labels" . -}} }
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
---
# Gives each broker a DNS name such as {{ $name }}-0.{{ $name }}-nodes, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: { {{- include "mqadmin.labels" . }}, app.kubernetes.io/component: nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { {{- include "mqadmin.labels" . -}} }
  ports:
    - {name: cluster, port: 44053, targetPort: cluster}
    - {name: http, port: 8888, targetPort: http}
{{- if .Values.service.api.enabled }}
---
# A service of its own, so that a load balancer for clients does not expose the API.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-api
  labels: { {{- include "mqadmin.labels" . -}} }
spec:
  selector: { {{- include "mqadmin.labels" . -}} }
  ports:
    - {name: api, port: {{ .Values.service.api.port }}, targetPort: api}
{{- end }}
