{{- if and .Release.IsUpgrade (not .Values.skipSettingsCheck) -}}
{{- $name := print (include "mqadmin.name" .) "-check" -}}
{{- $labels := include "mqadmin.labels" (list . (dict "app.kubernetes.io/name" $name)) -}}
# If this job refuses the new settings, Helm ends the upgrade before it has changed any other object.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
        sidecar.istio.io/inject: "false" # a proxy would keep the job running
      annotations: {linkerd.io/inject: disabled}
    spec:
      {{- include "mqadmin.taskPod" . | nindent 6 }}
      automountServiceAccountToken: {{ (.Values.serviceAccount).automountToken | default false }}
      {{- with include "mqadmin.serviceAccount" . }}
      {{- /* The upgrade may be the one that creates the account. */}}
      {{- if or (not $.Values.serviceAccount.create) (lookup "v1" "ServiceAccount" $.Release.Namespace .) }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: check
          {{- include "mqadmin.image" . | nindent 10 }}
          command: [/usr/bin/broker, chkconfig]
          {{- include "mqadmin.environment" (list . (print (include "mqadmin.name" .) "-nodes") "data") | nindent 10 }}
          resources: {{- toYaml .Values.definitionsResources | nindent 12 }}
          volumeMounts: {{- include "mqadmin.mounts" . | nindent 12 }}
      volumes:
        {{- include "mqadmin.volumes" . | nindent 8 }}
        - name: files
          configMap: {name: {{ $name }}}
        - name: data
          emptyDir: {}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  broker.conf: | {{- include "mqadmin.conf" . | trim | nindent 4 }}
  vmq.acl: {{ include "mqadmin.acl" . }}
{{- end }}
