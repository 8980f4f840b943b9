# Turns on every part of the chart. The tests add a user.
tls: {secretName: certificate}
service:
  annotations: {example.com/pool: mqtt}
  mqtt: {enabled: false}
  mqtts: {enabled: true}
  ws: {enabled: true}
  wss: {enabled: true}
  api: {enabled: true}
  admin: {enabled: true}
definitions:
  rules:
    - {all_clients: true, topic: "jobs/#", access: readwrite}
  groups:
    - {name: billing, topic: "jobs/#", max_messages: 2000000}
  settings: {delayed_publish: on}
pruneDefinitions: true
settings:
  max_offline_messages: 1000000
  presence_events: on
  online_only_topics: "it's/#"
  max_inflight_messages: 7
additionalEnv:
  - {name: BROKER_MAX_INFLIGHT_MESSAGES, value: "30"}
  - {name: DOCKER_VERNEMQ_MAX_CLIENT_ID_SIZE, value: "200"}
envFrom:
  - secretRef: {name: more, optional: true}
secretMounts:
  - {name: bridge, secretName: certificate, path: /etc/ssl/bridge}
persistentVolume: {storageClass: fast, annotations: {example.com/backup: daily}}
imagePullSecrets: [{name: registry}]
podAntiAffinity: hard
podAnnotations: {example.com/team: iot}
podLabels: {team: iot}
topologySpreadConstraints: [{topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}]
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: dedicated, operator: Exists}]
serviceMonitor: {create: true, labels: {release: prometheus}}
commonLabels: {example.com/cost: 7}
serviceAccount: {create: true, annotations: {example.com/role: mqtt}}
ingress: {enabled: true, className: edge, hosts: [mqtt.example.com], tlsSecretName: certificate}
networkPolicy: {enabled: true, extraIngress: [{ports: [{port: 1884}]}], metricsFrom: [{namespaceSelector: {matchLabels: {team: monitoring}}}]}
probes: {readiness: {periodSeconds: 2}}
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 1, preference: {matchExpressions: [{key: example.com/disk, operator: Exists}]}}
