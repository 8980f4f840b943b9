# Where VerneMQ's chart has a value for the same purpose, it has the same name here. The chart refuses values that it does not know.
# docs/guides/kubernetes.md explains how to install and operate the chart.

# Two replicas get the netsplit settings, so that each can serve alone.
replicaCount: 3
# To lower replicaCount, first run "mqadmin cluster remove" for the last pod, and then name that pod here.
removedPod: ""

# The default is the name of the release, followed by -mqadmin unless it contains that word.
fullnameOverride: ""

image:
  repository: mqadmin
  # The default is the version of the chart. Put a tag such as "1.0" in quotes.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

cookie:
  # A secret whose key "cookie" has at least 16 random characters. Without one, the chart generates the cookie.
  # Set it if a tool only renders the templates, as Argo CD does, because each rendering would get another cookie.
  existingSecret: ""

tls:
  # A secret with the keys tls.crt and tls.key. The brokers reload it when it changes.
  secretName: ""

service:
  type: ClusterIP
  annotations: {}
  labels: {}
  # These two need the type LoadBalancer. Without ranges, every address can reach the load balancer.
  loadBalancerSourceRanges: []
  loadBalancerIP: ""
  # Cluster or Local, for the types LoadBalancer and NodePort. Local preserves the addresses of clients.
  externalTrafficPolicy: ""
  # With those two types, each of these four also takes a nodePort. mqtts and wss need tls.secretName.
  mqtt: {enabled: true, port: 1883}
  mqtts: {enabled: false, port: 8883}
  ws: {enabled: false, port: 8080}
  wss: {enabled: false, port: 8443}
  # The REST API and the console, which need an API key. They have a service of their own, which is always a ClusterIP.
  api: {enabled: false, port: 8888, tls: false}

# Users, rules, groups, API keys and the other sections of "mqadmin export". A second container applies them.
definitions: {}
# A secret whose key "definitions.yaml" has such a file. It replaces definitions.
definitionsSecret: ""
# Also delete what a section does not list. A group that is deleted loses its jobs.
pruneDefinitions: false

# An ACL file, which applies besides the rules in definitions. Without either, no client may use any topic.
acl:
  enabled: false
  content: ""

# Settings of the broker, such as "max_offline_messages: 100000". They override those of the chart, and variables override them.
# They are stored in a config map, so read a password from one of the secretMounts, as "$(</path/to/file)".
# A setting whose value is null keeps its default. The image sets max_online_messages, max_offline_messages and
# message_store.reserved_space to auto, so durable sessions and groups keep their messages while the volumes have room.
settings: {}
additionalEnv: []
# If these variables define users or a password file, add "plugins.vmq_passwd: on" to settings.
envFrom: []
# Each entry has a name, a secretName and the path of a directory.
secretMounts: []

persistentVolume:
  enabled: true
  size: 10Gi
  accessModes: [ReadWriteOnce]
  # Empty selects the default class, and "-" a volume without a class.
  storageClass: ""
  annotations: {}

# The broker sizes its caches from the memory limit.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}
definitionsResources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 256Mi}

# How long a pod waits until it is safe to stop. Kubernetes then stops it in any case.
stopTimeoutSeconds: 300

pdb:
  enabled: true
  # minAvailable replaces this value if you set it.
  maxUnavailable: 1

# soft prefers, and hard requires, another Kubernetes node for each pod.
podAntiAffinity: soft
# For example, to spread the pods over zones:
#   - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}
# A constraint without a labelSelector applies to the pods of this release.
topologySpreadConstraints: []
priorityClassName: ""
# statefulset.podAnnotations and statefulset.podLabels add to these two.
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []

# The security context of the pods. The image runs under any user, and reads the secrets through fsGroup.
# OpenShift assigns the IDs itself, so set these three to null there.
securityContext:
  runAsUser: 10000
  runAsGroup: 10000
  fsGroup: 10000

# A ServiceMonitor and a PrometheusRule with the alerts. Both need the Prometheus operator.
serviceMonitor:
  create: false
  alerts: true
  labels: {}

# Do not change this. It tells these defaults from those of an older chart, which "helm upgrade --reuse-values" keeps.
chartDefaults: 1
