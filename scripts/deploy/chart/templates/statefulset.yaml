{{- include "mqadmin.check" . -}}
{{- $name := include "mqadmin.name" . -}}
{{- $definitions := include "mqadmin.definitionsSecret" . -}}
{{- $isCluster := gt (int .Values.replicaCount) 1 -}}
{{- $labels := merge dict (.Values.podLabels | default dict) ((.Values.statefulset).podLabels | default dict) -}}
{{- $annotations := merge dict (.Values.podAnnotations | default dict) ((.Values.statefulset).podAnnotations | default dict) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: { {{- include "mqadmin.labels" . -}} }
spec:
  replicas: {{ int .Values.replicaCount }}
  serviceName: {{ $name }}-nodes
  podManagementPolicy: Parallel # no pod is ready until the first ones have found each other
  selector:
    matchLabels: { {{- include "mqadmin.labels" . -}} }
  template:
    metadata:
      labels: { {{- include "mqadmin.labelsWith" (list . $labels) -}} }
      annotations:
        kubectl.kubernetes.io/default-container: broker
        checksum/settings: {{ include "mqadmin.conf" . | sha256sum | quote }} # a change restarts the pods
        {{- with $annotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.stopTimeoutSeconds 75 }} # covers the preStop hook and the shutdown
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- include "mqadmin.securityContext" . | nindent 8 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinity "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { {{- include "mqadmin.labels" . -}} }
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { {{- include "mqadmin.labels" . -}} }
          {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- $own := dict "matchLabels" (include "mqadmin.labels" $ | fromYaml) }}
        {{- range . }}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $own) | toJson }}
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
        - name: broker
          {{- include "mqadmin.image" . | nindent 10 }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: BROKER_NODENAME
              value: broker@$(POD_NAME).{{ $name }}-nodes
            - name: BROKER_CONFIG
              value: /etc/mqadmin/chart/broker.conf
            {{- if not (regexMatch "cluster.zone|CLUSTER__ZONE" (print (include "mqadmin.conf" .) (toJson .Values.additionalEnv))) }}
            - name: BROKER_CLUSTER__ZONE # empty unless Kubernetes copies this label from the node, as it does from 1.35 on
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- with .Values.additionalEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            {{- range $key, $listener := include "mqadmin.listeners" . | fromYaml }}
            {{- if (get $.Values.service $key).enabled }}
            - {name: {{ $key }}, containerPort: {{ $listener.port }}}
            {{- end }}
            {{- end }}
            {{- if .Values.service.api.enabled }}
            - {name: api, containerPort: 8889}
            {{- end }}
            - {name: http, containerPort: 8888}
            - {name: cluster, containerPort: 44053}
          startupProbe:
            httpGet: {path: /health/ping, port: http}
            periodSeconds: 2
            failureThreshold: 300 # opening a large message store can take minutes
          livenessProbe:
            httpGet: {path: /health/ping, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- if $isCluster }}
          lifecycle:
            # The delay lets the Service stop sending new clients to this pod. The hook then waits until the pod that
            # restarted before this one has caught up, and all second copies are current.
            preStop:
              exec:
                command: [/usr/bin/mqadmin, node, safe-to-stop, --delay=5s, --wait, --timeout={{ int .Values.stopTimeoutSeconds }}s]
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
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
        {{- if $definitions }}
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
        - name: run
          emptyDir: {medium: Memory}
        - name: cookie
          secret:
            secretName: {{ .Values.cookie.existingSecret | default (print $name "-cookie") | quote }}
            items: [{key: cookie, path: cookie}]
            defaultMode: 288 # 0440
        - name: files
          configMap: {name: {{ $name }}-files}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- with $definitions }}
        - name: definitions
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- range .Values.secretMounts }}
        - name: {{ quote .name }}
          secret: {secretName: {{ quote .secretName }}, defaultMode: 288}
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
          requests: {storage: {{ include "mqadmin.text" .size }}}
  {{- else }}
        - name: data
          emptyDir: {}
  {{- end }}
  {{- end }}
