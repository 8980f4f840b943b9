# Where VerneMQ's chart has a value for the same purpose, it has the same name here. The chart refuses values that it does not know.
# docs/guides/kubernetes.md explains how to install and operate the chart.

# The number of data nodes. The default is 3, or 2 with a witness. Two without a witness can each serve alone.
replicaCount: null
# Before you lower replicaCount or turn the witness off, run "mqadmin cluster remove" for that pod, and then name it here.
removedPod: ""

# A pair with a third pod that only votes. The three pods prefer different zones.
witness:
  enabled: false
  volumeSize: 4Gi
  # A job updates the witness after the data nodes. Set this if you may not create its Role, and then update the witness yourself.
  manualUpdate: false
  # Where these four are empty, the witness gets the values of the data nodes. It needs five eighths of their memory.
  resources: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# The default is the name of the release, followed by -mqadmin unless it contains that word.
fullnameOverride: ""
# Labels for all objects and pods.
commonLabels: {}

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
  # The gRPC API for producers, workers and mqadmin. It needs an API key and tls.secretName, and has a ClusterIP service of its own.
  admin: {enabled: false, port: 8890}

# An Ingress for the console and the REST API. It needs service.api.enabled.
ingress:
  enabled: false
  className: ""
  annotations: {}
  hosts: []
  # A secret with a certificate for the hosts. Without one, API keys may cross the network as plain text.
  tlsSecretName: ""

# A NetworkPolicy that closes the cluster port to all other pods. It does not restrict outgoing connections.
networkPolicy:
  enabled: false
  # Who may reach the MQTT ports, the REST API, the gRPC API and the metrics. Each is the list "from" of a rule, and an empty one allows everybody.
  clientsFrom: []
  apiFrom: []
  adminFrom: []
  metricsFrom: []
  # All other ports are closed. Add a rule for each listener in settings, such as {ports: [{port: 1884}]}.
  extraIngress: []

# Users, rules, groups, API keys and the other sections of "mqadmin export". A second container applies them.
# Their owner is "helm", unless they name another.
definitions: {}
# A secret whose key "definitions.yaml" has such a file. It replaces definitions.
definitionsSecret: ""
# Also delete the entries of that owner that a section does not list. A group that is deleted loses its jobs.
pruneDefinitions: false

# An ACL file, which applies besides the rules in definitions. Without either, no client may use any topic.
acl:
  enabled: false
  content: ""

# Settings of the broker, such as "max_offline_messages: 100000". They override those of the chart, and variables override them.
# They are stored in a config map, so read a password from one of the secretMounts, as "$(</path/to/file)".
# A setting whose value is null keeps its default.
settings: {}
# Before each upgrade, a job checks the settings. Skip it if they need a secret or a file that only the upgrade creates.
skipSettingsCheck: false
additionalEnv: []
# If these variables define users or a password file, add "plugins.vmq_passwd: on" to settings.
envFrom: []
# Each entry has a name, a secretName and the path of a directory.
secretMounts: []
# Further volumes of the pods, and their mounts in the broker's container.
extraVolumes: []
extraVolumeMounts: []
# Containers that run before the broker, and before the check of the settings. The volume "data" is the broker's.
initContainers: []

serviceAccount:
  create: false
  # The default is the name of the other objects if create is true, and otherwise the default account of the namespace.
  name: ""
  # For example, those of a cloud identity.
  annotations: {}
  # The broker does not use the Kubernetes API, but an init container may.
  automountToken: false

persistentVolume:
  enabled: true
  # If you raise it, "helm upgrade" prints the commands that enlarge the existing volumes.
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

# Each takes initialDelaySeconds, periodSeconds, timeoutSeconds, successThreshold and failureThreshold.
probes:
  # By default, a broker has ten minutes to open its message store.
  startup: {}
  # By default, a broker that does not answer for a minute is restarted.
  liveness: {}
  # By default, /health is checked every five seconds.
  readiness: {}

# "helm test" checks the health of all pods and the ports of the service.
test:
  # A secret with the keys "user" and "password". With it, the test also sends QoS 2 jobs to topics below mqadmin-bench/.
  existingSecret: ""

pdb:
  enabled: true
  # minAvailable replaces this value if you set it. Both count the witness.
  maxUnavailable: 1

# soft prefers, and hard requires, another Kubernetes node for each pod.
podAntiAffinity: soft
# The affinity of the pods. A podAntiAffinity in it replaces that of the chart.
affinity: {}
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
