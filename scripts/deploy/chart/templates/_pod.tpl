{{/* The parts of a broker's pod. The job that checks the settings shares most of them. */}}

{{/* The fields that all pods of the release have. */}}
{{- define "mqadmin.podBasics" -}}
enableServiceLinks: false
securityContext: {{- include "mqadmin.securityContext" . | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* It takes a map with the keys nodeSelector, tolerations and affinity. */}}
{{- define "mqadmin.placement" -}}
{{- range $key := list "nodeSelector" "tolerations" "affinity" }}
{{- with get $ $key }}
{{ $key }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{/* A pod that runs one command may use the same Kubernetes nodes as the brokers. */}}
{{- define "mqadmin.taskPod" -}}
restartPolicy: Never
{{ include "mqadmin.podBasics" . }}
{{- $affinity := pick (.Values.affinity | default dict) "nodeAffinity" }}
{{- include "mqadmin.placement" (pick .Values "nodeSelector" "tolerations" | merge (dict "affinity" $affinity)) }}
{{- end -}}

{{/* Keeps the members on different Kubernetes nodes, and with a witness also in different zones. */}}
{{- define "mqadmin.antiAffinity" -}}
{{- $members := include "mqadmin.memberSelector" . | fromYaml -}}
{{- $hosts := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $members -}}
{{- $rules := dict -}}
{{- $preferred := list -}}
{{- if eq .Values.podAntiAffinity "hard" -}}
  {{- $_ := set $rules "requiredDuringSchedulingIgnoredDuringExecution" (list $hosts) -}}
{{- else -}}
  {{- $preferred = append $preferred (dict "weight" 100 "podAffinityTerm" $hosts) -}}
{{- end -}}
{{- if include "mqadmin.hasWitness" . -}}
  {{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $members -}}
  {{- $preferred = append $preferred (dict "weight" 100 "podAffinityTerm" $zones) -}}
{{- end -}}
{{- with $preferred }}{{ $_ := set $rules "preferredDuringSchedulingIgnoredDuringExecution" . }}{{ end -}}
{{- toYaml $rules -}}
{{- end -}}

{{/* The environment of a broker. It takes a list of the root, the headless service and the role. */}}
{{- define "mqadmin.environment" -}}
{{- $root := first . -}}
{{- $chosen := print (include "mqadmin.conf" $root) (toJson $root.Values.additionalEnv) -}}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: BROKER_NODENAME
    value: broker@$(POD_NAME).{{ index . 1 }}
  - name: BROKER_CONFIG
    value: /etc/mqadmin/chart/broker.conf
  {{- if eq (last .) "witness" }}
  - name: BROKER_CLUSTER__ROLE
    value: witness
  {{- end }}
  {{- if not (regexMatch "cluster.zone|CLUSTER__ZONE" $chosen) }}
  - name: BROKER_CLUSTER__ZONE # empty unless Kubernetes copies this label from the node, as it does from 1.35 on
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  {{- end }}
  {{- $isPlainPair := and (eq (include "mqadmin.replicas" $root) "2") (not (include "mqadmin.hasWitness" $root)) }}
  {{- if and $isPlainPair (not (regexMatch "cluster.startup_wait|CLUSTER__STARTUP_WAIT" $chosen)) }}
  {{- /* This is a variable, because an older image ignores an unknown one, but refuses an unknown setting. */}}
  - name: BROKER_CLUSTER__STARTUP_WAIT # two new pods cannot find each other until the DNS cache expires, and must not both serve alone
    value: 45s
  {{- end }}
  {{- with $root.Values.additionalEnv }}{{ toYaml . | nindent 2 }}{{ end }}
{{- with $root.Values.envFrom }}
envFrom: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "mqadmin.probes" -}}
{{- $ping := dict "path" "/health/ping" "port" "http" -}}
{{- $probes := dict
  "startup" (dict "httpGet" $ping "periodSeconds" 2 "failureThreshold" 300)
  "liveness" (dict "httpGet" $ping "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 6)
  "readiness" (dict "httpGet" (dict "path" "/health" "port" "http") "periodSeconds" 5 "timeoutSeconds" 5) -}}
{{- range $kind, $probe := $probes }}
{{ $kind }}Probe: {{- mergeOverwrite $probe (get ($.Values.probes | default dict) $kind | default dict) | toYaml | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "mqadmin.mounts" -}}
- {name: data, mountPath: /var/lib/mqadmin}
- {name: run, mountPath: /run/mqadmin}
- {name: cookie, mountPath: /etc/mqadmin/cookie, readOnly: true}
- {name: files, mountPath: /etc/mqadmin/chart, readOnly: true}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /etc/mqadmin/tls, readOnly: true}
{{- end }}
{{- range .Values.secretMounts }}
- {name: {{ quote .name }}, mountPath: {{ quote .path }}, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* The volumes of these mounts, except for data and files. */}}
{{- define "mqadmin.volumes" -}}
- name: run
  emptyDir: {medium: Memory}
- name: cookie
  secret:
    secretName: {{ .Values.cookie.existingSecret | default (print (include "mqadmin.name" .) "-cookie") | quote }}
    items: [{key: cookie, path: cookie}]
    defaultMode: 288 # 0440
{{- with .Values.tls.secretName }}
- name: tls
  secret: {secretName: {{ quote . }}, defaultMode: 288}
{{- end }}
{{- range .Values.secretMounts }}
- name: {{ quote .name }}
  secret: {secretName: {{ quote .secretName }}, defaultMode: 288}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}
