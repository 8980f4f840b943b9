{{- if and (include "mqadmin.hasWitness" .) (not .Values.witness.manualUpdate) -}}
{{- $data := include "mqadmin.name" . -}}
{{- $witness := include "mqadmin.witnessName" . -}}
{{- $name := print $witness "-update" -}}
{{- $labels := include "mqadmin.labels" (list . (dict "app.kubernetes.io/name" $name)) -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
automountServiceAccountToken: false
---
# The job can stop and start the witness, but cannot change what a pod runs or mounts.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $data }}, {{ $witness }}], verbs: [get]}
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ $witness }}], verbs: [update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}

{{- /* With --wait, Helm runs a hook only when all pods are ready. A witness that is down therefore also needs an ordinary job. */}}
{{- $kinds := list "hook" }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $witness }}
{{- if and $running (not (dig "status" "readyReplicas" 0 $running)) }}{{ $kinds = append $kinds "ordinary" }}{{ end }}
{{- range $kind := $kinds }}
{{- with $ }}
---
# Updates the witness after the data nodes. The job continues when Helm stops waiting, so it also takes part in a rollback.
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* Helm replaces the hook of the last upgrade. Any other job, as with "kubectl apply", runs only if its name is new. */}}
  name: {{ ternary $name (print ($name | trunc 57) "-" (randAlpha 5 | lower)) (and .Release.IsUpgrade (eq $kind "hook")) }}
  labels: {{- $labels | nindent 4 }}
  {{- if eq $kind "hook" }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
  {{- end }}
spec:
  activeDeadlineSeconds: 86400
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
        sidecar.istio.io/inject: "false" # a proxy would keep the job running
      annotations: {linkerd.io/inject: disabled}
    spec:
      {{- include "mqadmin.taskPod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      containers:
        - name: update
          {{- include "mqadmin.image" . | nindent 10 }}
          command: [/usr/bin/broker, update-witness, {{ $data }}, {{ $witness }}]
          resources: {{- toYaml .Values.definitionsResources | nindent 12 }}
{{- end }}
{{- end }}
{{- end }}
