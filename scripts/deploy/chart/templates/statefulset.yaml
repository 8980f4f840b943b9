{{- include "mqadmin.check" . -}}
{{- $name := include "mqadmin.name" . -}}
{{- $hasWitness := include "mqadmin.hasWitness" . -}}
{{- $replicas := include "mqadmin.replicas" . | int -}}
{{- $annotations := merge dict (.Values.podAnnotations | default dict) ((.Values.statefulset).podAnnotations | default dict) -}}

{{- $inherited := pick .Values "resources" "nodeSelector" "tolerations" "affinity" -}}
{{- $sets := list (merge (dict "role" "data" "name" $name "service" (print $name "-nodes") "replicas" $replicas
  "size" .Values.persistentVolume.size "definitions" (include "mqadmin.definitionsSecret" .)) $inherited) -}}
{{- if $hasWitness -}}
  {{- $witnessName := include "mqadmin.witnessName" . -}}
  {{- $witness := dict "role" "witness" "name" $witnessName "service" $witnessName "replicas" 1 "size" (include "mqadmin.witnessVolumeSize" .) -}}
  {{- range $key := list "resources" "nodeSelector" "tolerations" "affinity" -}}
    {{- $_ := set $witness $key (get $.Values.witness $key | default (get $inherited $key)) -}}
  {{- end -}}
  {{- $sets = append $sets $witness -}}
{{- end -}}

{{- range $set := $sets }}
{{- with $ }}
{{- $own := dict "app.kubernetes.io/name" $set.name }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set.name }}
  labels: {{- include "mqadmin.labels" (list . $own) | nindent 4 }}
spec:
  replicas: {{ $set.replicas }}
  serviceName: {{ $set.service }}
  podManagementPolicy: Parallel # no pod is ready until the first ones have found each other
  {{- if eq $set.role "witness" }}
  updateStrategy: # keeps the witness as it is until a job has seen that the new data nodes are ready
    type: RollingUpdate
    rollingUpdate: {partition: 1}
  {{- end }}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $set.name }}}
  template:
    metadata:
      labels: {{- include "mqadmin.labels" (list . (.Values.statefulset).podLabels .Values.podLabels $own) | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: broker
        {{- with $annotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.stopTimeoutSeconds 75 }} # covers the preStop hook and the shutdown
      automountServiceAccountToken: {{ (.Values.serviceAccount).automountToken | default false }}
      {{- with include "mqadmin.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "mqadmin.podBasics" . | nindent 6 }}
      {{- $affinity := deepCopy ($set.affinity | default dict) }}
      {{- if not (hasKey $affinity "podAntiAffinity") }}
      {{- $_ := set $affinity "podAntiAffinity" (include "mqadmin.antiAffinity" . | fromYaml) }}
      {{- end }}
      {{- include "mqadmin.placement" (set (pick $set "nodeSelector" "tolerations") "affinity" $affinity) | trim | nindent 6 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default (include "mqadmin.memberSelector" $ | fromYaml)) | toJson }}
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: broker
          {{- include "mqadmin.image" . | nindent 10 }}
          {{- include "mqadmin.environment" (list . $set.service $set.role) | nindent 10 }}
          ports:
            {{- if eq $set.role "data" }}
            {{- range $key, $listener := include "mqadmin.listeners" . | fromYaml }}
            {{- if (get $.Values.service $key).enabled }}
            - {name: {{ $key }}, containerPort: {{ $listener.port }}}
            {{- end }}
            {{- end }}
            {{- if .Values.service.api.enabled }}
            - {name: api, containerPort: 8889}
            {{- end }}
            {{- if (.Values.service.admin).enabled }}
            - {name: admin, containerPort: 8890}
            {{- end }}
            {{- end }}
            - {name: http, containerPort: 8888}
            - {name: cluster, containerPort: 44053}
          {{- include "mqadmin.probes" . | trim | nindent 10 }}
          {{- if gt $replicas 1 }}
          lifecycle:
            # The delay lets the Service stop sending new clients to this pod. The hook then waits until the pod that
            # restarted before this one has caught up, and all second copies are current.
            {{- if $hasWitness }}
            # Kubernetes can stop pods of both StatefulSets at once, so the pods reserve their turn.
            {{- end }}
            preStop:
              exec:
                command: [/usr/bin/mqadmin, node, safe-to-stop, --delay=5s, --wait, --timeout={{ int .Values.stopTimeoutSeconds }}s
                  {{- if $hasWitness }}, --reserve{{ end }}]
          {{- end }}
          resources: {{- toYaml $set.resources | nindent 12 }}
          volumeMounts: {{- include "mqadmin.mounts" . | nindent 12 }}
        {{- if $set.definitions }}
        # This container reaches the broker through the socket in the volume run, so it needs no port and no key.
        - name: definitions
          {{- include "mqadmin.image" . | nindent 10 }}
          command: [/usr/bin/mqadmin, apply, --follow, --file=/etc/mqadmin/definitions/definitions.yaml{{ if .Values.pruneDefinitions }}, --prune, --yes{{ end }}]
          env:
            - {name: MQADMIN_SOCKET, value: /run/mqadmin/admin.sock}
          resources: {{- toYaml .Values.definitionsResources | nindent 12 }}
          volumeMounts:
            - {name: run, mountPath: /run/mqadmin}
            - {name: definitions, mountPath: /etc/mqadmin/definitions, readOnly: true}
        {{- end }}
      volumes:
        {{- include "mqadmin.volumes" . | nindent 8 }}
        - name: files
          projected:
            sources:
              - configMap: {name: {{ include "mqadmin.settingsName" . }}}
              - configMap: {name: {{ $name }}-acl}
        {{- with $set.definitions }}
        - name: definitions
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
  {{- with .Values.persistentVolume }}
  {{- if .enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- with .annotations }}
        annotations: {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: {{ toJson .accessModes }}
        {{- with .storageClass }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ include "mqadmin.text" $set.size }}}
  {{- else }}
        - name: data
          emptyDir: {}
  {{- end }}
  {{- end }}
{{- end }}
{{- end }}
