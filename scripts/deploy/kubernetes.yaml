# Three brokers that find each other, and a service for their clients, who log in as alice.
#
#   kubectl create secret generic mqadmin --from-literal=cookie="$(openssl rand -hex 16)" --from-literal=password="$(openssl rand -hex 8)"
#   kubectl apply -f kubernetes.yaml
#
# To scale out, raise the number of replicas. Before you lower it, read docs/guides/kubernetes.md.
# Generated from the Helm chart: UPDATE_GOLDEN=1 go test ./scripts/deploy -run ManifestIsCurrent
# Keeps enough brokers running while Kubernetes nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mqadmin
  labels:
    app.kubernetes.io/instance: mqadmin
    app.kubernetes.io/name: mqadmin
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: mqadmin}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: mqadmin-settings-fce781c12a
  labels:
    app.kubernetes.io/instance: mqadmin
    app.kubernetes.io/name: mqadmin
data:
  broker.conf: |
    include /etc/mqadmin/broker.conf
    cluster.seeds = 'mqadmin-0.mqadmin-nodes, mqadmin-1.mqadmin-nodes, mqadmin-2.mqadmin-nodes'
    container.vernemq_dir = ''
    distributed_cookie = '$(</etc/mqadmin/cookie/cookie)'
    http_modules = '[vmq_health_http,vmq_metrics_http]'
    listener.http.default = '0.0.0.0:8888'
    listener.tcp.default = '0.0.0.0:1883'
    listener.vmq.clustering = '0.0.0.0:44053'
    vmq_acl.acl_file = '/etc/mqadmin/chart/vmq.acl'
---
# The brokers reload this file when it changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: mqadmin-acl
  labels:
    app.kubernetes.io/instance: mqadmin
    app.kubernetes.io/name: mqadmin
data:
  vmq.acl: "topic #\n"
---
apiVersion: v1
kind: Service
metadata:
  name: mqadmin
  labels:
    app.kubernetes.io/instance: mqadmin
    app.kubernetes.io/name: mqadmin
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: mqadmin}
  ports:
    - {name: mqtt, port: 1883, targetPort: mqtt}
---
# Gives each broker a DNS name such as mqadmin-0.mqadmin-nodes, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: mqadmin-nodes
  labels:
    app.kubernetes.io/component: nodes
    app.kubernetes.io/instance: mqadmin
    app.kubernetes.io/name: mqadmin
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: mqadmin}
  ports:
    - {name: cluster, port: 44053, targetPort: cluster}
    - {name: http, port: 8888, targetPort: http}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mqadmin
  labels:
    app.kubernetes.io/instance: mqadmin
    app.kubernetes.io/name: mqadmin
spec:
  replicas: 3
  serviceName: mqadmin-nodes
  podManagementPolicy: Parallel # no pod is ready until the first ones have found each other
  selector:
    matchLabels: {app.kubernetes.io/name: mqadmin}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: mqadmin
        app.kubernetes.io/name: mqadmin
      annotations:
        kubectl.kubernetes.io/default-container: broker
    spec:
      terminationGracePeriodSeconds: 375 # covers the preStop hook and the shutdown
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10000
        runAsNonRoot: true
        runAsUser: 10000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: mqadmin
              topologyKey: kubernetes.io/hostname
            weight: 100
      containers:
        - name: broker
          image: "mqadmin:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: BROKER_NODENAME
              value: broker@$(POD_NAME).mqadmin-nodes
            - name: BROKER_CONFIG
              value: /etc/mqadmin/chart/broker.conf
            - name: BROKER_CLUSTER__ZONE # empty unless Kubernetes copies this label from the node, as it does from 1.35 on
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: DOCKER_VERNEMQ_USER_ALICE
              valueFrom:
                secretKeyRef:
                  key: password
                  name: mqadmin
          ports:
            - {name: mqtt, containerPort: 1883}
            - {name: http, containerPort: 8888}
            - {name: cluster, containerPort: 44053}
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /health/ping
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
          startupProbe:
            failureThreshold: 300
            httpGet:
              path: /health/ping
              port: http
            periodSeconds: 2
          lifecycle:
            # The delay lets the Service stop sending new clients to this pod. The hook then waits until the pod that
            # restarted before this one has caught up, and all second copies are current.
            preStop:
              exec:
                command: [/usr/bin/mqadmin, node, safe-to-stop, --delay=5s, --wait, --timeout=300s]
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /var/lib/mqadmin}
            - {name: run, mountPath: /run/mqadmin}
            - {name: cookie, mountPath: /etc/mqadmin/cookie, readOnly: true}
            - {name: files, mountPath: /etc/mqadmin/chart, readOnly: true}
      volumes:
        - name: run
          emptyDir: {medium: Memory}
        - name: cookie
          secret:
            secretName: "mqadmin"
            items: [{key: cookie, path: cookie}]
            defaultMode: 288 # 0440
        - name: files
          projected:
            sources:
              - configMap: {name: mqadmin-settings-fce781c12a}
              - configMap: {name: mqadmin-acl}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests: {storage: 10Gi}
