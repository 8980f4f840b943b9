{{/* The name of most objects. Kubernetes needs the rest of 63 characters for its suffixes. */}}
{{- define "mqadmin.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-mqadmin") (contains "mqadmin" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "mqadmin.witnessName" -}}
{{- include "mqadmin.name" . | trunc 44 | trimSuffix "-" }}-witness
{{- end -}}

{{/* Prints nothing without a witness. "helm upgrade --reuse-values" leaves out the values that an older chart did not have. */}}
{{- define "mqadmin.hasWitness" -}}
{{- if (.Values.witness).enabled }}true{{ end -}}
{{- end -}}

{{/* The number of data nodes. */}}
{{- define "mqadmin.replicas" -}}
{{- if not (kindIs "invalid" .Values.replicaCount) }}{{ int .Values.replicaCount }}{{ else if include "mqadmin.hasWitness" . }}2{{ else }}3{{ end -}}
{{- end -}}

{{/* Selects the data nodes. Kubernetes does not allow to change the selector of a StatefulSet. */}}
{{- define "mqadmin.selector" -}}
app.kubernetes.io/name: {{ include "mqadmin.name" . }}
{{- end -}}

{{/* Selects the data nodes and the witness. */}}
{{- define "mqadmin.memberSelector" -}}
{{- if include "mqadmin.hasWitness" . -}}
matchExpressions:
  - {key: app.kubernetes.io/name, operator: In, values: [{{ include "mqadmin.name" . }}, {{ include "mqadmin.witnessName" . }}]}
{{- else -}}
matchLabels: { {{- include "mqadmin.selector" . -}} }
{{- end -}}
{{- end -}}

{{/* Prints a string or a number. Helm itself would print 20270101 as 2.0270101e+07. */}}
{{- define "mqadmin.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end -}}
{{- end -}}

{{/* The labels of an object. It takes a list of the root and of maps with further labels, of which the last one wins. */}}
{{- define "mqadmin.labels" -}}
{{- $root := first . -}}
{{- $labels := dict "app.kubernetes.io/name" (include "mqadmin.name" $root) "app.kubernetes.io/instance" $root.Release.Name -}}
{{- range prepend (rest .) $root.Values.commonLabels -}}
  {{- range $key, $value := . }}{{ $_ := set $labels $key (include "mqadmin.text" $value) }}{{ end -}}
{{- end -}}
{{- toYaml $labels -}}
{{- end -}}

{{/* Prints the bytes of a quantity such as 10Gi, which Kubernetes may store in another unit. It prints nothing for an unusual form. */}}
{{- define "mqadmin.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $text := include "mqadmin.text" . -}}
{{- $number := regexFind "^[0-9.]+" $text -}}
{{- with get $units (trimPrefix $number $text) }}{{ mulf $number . | ceil | int64 }}{{ end -}}
{{- end -}}

{{- define "mqadmin.witnessVolumeSize" -}}
{{- include "mqadmin.text" (.Values.witness).volumeSize | default "4Gi" -}}
{{- end -}}

{{- define "mqadmin.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .create }}{{ include "mqadmin.name" $ }}{{ end }}{{ end -}}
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
