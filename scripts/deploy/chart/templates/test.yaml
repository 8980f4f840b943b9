{{- $name := include "mqadmin.name" . -}}
{{- $hosts := list -}}
{{- range until (include "mqadmin.replicas" . | int) }}{{ $hosts = append $hosts (printf "%s-%d.%s-nodes" $name . $name) }}{{ end -}}
{{- if include "mqadmin.hasWitness" . }}{{ $hosts = append $hosts (printf "%s-0.%[1]s" (include "mqadmin.witnessName" .)) }}{{ end -}}

{{/* Each pod must be ready and reach all other members, and each port of the services must lead to a pod. */}}
{{- $health := list "/usr/bin/broker" "probe" "--timeout=2m" -}}
{{- range $hosts -}}
  {{- $health = concat $health (list (printf "http://%s:8888/health" .) (printf "http://%s:8888/health/listeners_full_cluster" .)) -}}
{{- end -}}
{{- range $key, $_ := include "mqadmin.listeners" . | fromYaml -}}
  {{- $port := get $.Values.service $key -}}
  {{- if $port.enabled }}{{ $health = append $health (printf "tcp://%s:%d" $name (int $port.port)) }}{{ end -}}
{{- end -}}
{{- if .Values.service.api.enabled }}{{ $health = append $health (printf "tcp://%s-api:%d" $name (int .Values.service.api.port)) }}{{ end -}}
{{- $tests := dict "health" $health -}}
{{- if (.Values.test).existingSecret -}}
  {{- $address := printf "mqtt://%s:%d" $name (int .Values.service.mqtt.port) -}}
  {{- $_ := set $tests "jobs" (list "/usr/bin/mqadmin" "bench" $address "--user=$(TEST_USER)" "--count=200" "--rate=100") -}}
{{- end -}}

{{- range $test, $command := $tests }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test-{{ $test }}
  labels: {{- include "mqadmin.labels" (list $ (dict "app.kubernetes.io/name" (print $name "-test"))) | nindent 4 }}
  annotations: {helm.sh/hook: test, helm.sh/hook-delete-policy: before-hook-creation}
spec:
  {{- include "mqadmin.taskPod" $ | nindent 2 }}
  automountServiceAccountToken: false
  {{- with include "mqadmin.serviceAccount" $ }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  containers:
    - name: test
      {{- include "mqadmin.image" $ | nindent 6 }}
      command: {{- toYaml $command | nindent 8 }}
      {{- if eq $test "jobs" }}
      env:
        - name: TEST_USER
          valueFrom: {secretKeyRef: {name: {{ quote $.Values.test.existingSecret }}, key: user}}
        - name: MQADMIN_BENCH_PASSWORD
          valueFrom: {secretKeyRef: {name: {{ quote $.Values.test.existingSecret }}, key: password}}
      {{- end }}
      resources: {{- toYaml $.Values.definitionsResources | nindent 8 }}
{{- end }}
