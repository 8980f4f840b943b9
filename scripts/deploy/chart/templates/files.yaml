{{- $name := include "mqadmin.name" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "mqadmin.settingsName" . }}
  labels: {{- include "mqadmin.labels" (list .) | nindent 4 }}
data:
  broker.conf: | {{- include "mqadmin.conf" . | trim | nindent 4 }}
---
# The brokers reload this file when it changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-acl
  labels: {{- include "mqadmin.labels" (list .) | nindent 4 }}
data:
  vmq.acl: {{ include "mqadmin.acl" . }}
{{- if not .Values.cookie.existingSecret }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (print $name "-cookie") | dig "data" "cookie" "" }}
---
# Pods with different cookies cannot connect, so an upgrade keeps the stored one. Like the volumes, it outlasts the release.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-cookie
  labels: {{- include "mqadmin.labels" (list .) | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  cookie: {{ $stored | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
{{- with .Values.definitions }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-definitions
  labels: {{- include "mqadmin.labels" (list $) | nindent 4 }}
data:
  definitions.yaml: {{ print (toYaml (mergeOverwrite (dict "owner" "helm") .)) "\n" | b64enc | quote }}
{{- end }}
