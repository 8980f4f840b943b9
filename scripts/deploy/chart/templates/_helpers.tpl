{{/* The name of most objects. Kubernetes needs the rest of 63 characters for its suffixes. */}}
{{- define "mqadmin.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-mqadmin") (contains "mqadmin" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{/* The labels are also the selector, which Kubernetes does not allow to change. */}}
{{- define "mqadmin.labels" -}}
app.kubernetes.io/name: {{ include "mqadmin.name" . }}
{{- end -}}

{{/* Prints a string or a number. Helm itself would print 20270101 as 2.0270101e+07. */}}
{{- define "mqadmin.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end -}}
{{- end -}}

{{/* The labels of an object with further ones from the values. It takes a list of the root and these labels. */}}
{{- define "mqadmin.labelsWith" -}}
{{- $more := last . | default dict -}}
{{- if hasKey $more "app.kubernetes.io/name" -}}
  {{- fail "the label app.kubernetes.io/name selects the pods, so only fullnameOverride can change it" -}}
{{- end -}}
{{- include "mqadmin.labels" (first .) }}{{ range $key, $value := $more }}, {{ quote $key }}: {{ include "mqadmin.text" $value | quote }}{{ end -}}
{{- end -}}

{{- define "mqadmin.securityContext" -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{/* "helm upgrade --reuse-values" keeps the defaults of the installed chart. Those of 0.5.0 lack the IDs, and also chartDefaults. */}}
{{- if not .Values.chartDefaults -}}
  {{- $context = merge $context (dict "runAsUser" 10000 "runAsGroup" 10000 "fsGroup" 10000) -}}
{{- end -}}
{{- range $key, $value := .Values.securityContext -}}
  {{- if kindIs "invalid" $value }}{{ $_ := unset $context $key }}{{ else }}{{ $_ := set $context $key $value }}{{ end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{- define "mqadmin.image" -}}
image: {{ print .Values.image.repository ":" (include "mqadmin.text" .Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* The listeners for clients, by their names in service. */}}
{{- define "mqadmin.listeners" -}}
mqtt: {type: tcp, port: 1883}
mqtts: {type: ssl, port: 8883, tls: true}
ws: {type: ws, port: 8080}
wss: {type: wss, port: 8443, tls: true}
{{- end -}}

{{- define "mqadmin.definitionsSecret" -}}
{{- if .Values.definitionsSecret -}}
{{- .Values.definitionsSecret -}}
{{- else if .Values.definitions -}}
{{- include "mqadmin.name" . }}-definitions
{{- end -}}
{{- end -}}
