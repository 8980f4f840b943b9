# Ten alerts for brokers that are scraped by a job named mqadmin.
groups:
  - name: mqadmin
    rules:
      - alert: BrokerDown
        expr: up{job="mqadmin"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          remedy: "mqadmin cluster show on another node; journalctl -u mqadmin on this one"
      - alert: BrokerWithoutMajority
        expr: vernemq_netsplit_detected - vernemq_netsplit_resolved > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} sees no majority of the members"
          remedy: "start the missing members; docs/guides/clustering.md, Without a majority"
      - alert: BrokerCannotWrite
        expr: vernemq_message_store_unavailable == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} cannot write messages to its disk"
          remedy: "df and dmesg on that machine; it goes on by itself when the disk does"
      - alert: MessagesDropped
        expr: rate(vernemq_queue_message_drop[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "queues on {{ $labels.node }} are full, and messages are dropped"
          remedy: "mqadmin session show --client_id --offline_messages --dropped_messages --order-by=-dropped_messages"
      - alert: PublishesRefused
        expr: sum by (node) (rate(vernemq_mqtt_publish_error[5m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} does not acknowledge publishes, because the cluster is not ready"
          remedy: "mqadmin cluster show"
      - alert: MessagesWaitForNode
        expr: vernemq_cluster_spool_bytes > 1e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} keeps {{ $value | humanize1024 }}B for nodes that cannot be reached"
          remedy: "start them, or take them out of the cluster: docs/guides/operate.md, Replace a dead node"
      - alert: ConnectionsRefused
        expr: sum by (node, listener) (rate(vernemq_listener_connections_refused[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} refuses connections to {{ $labels.listener }}: max_connections, or the limit of open files"
          remedy: "mqadmin listener show; ulimit -n"
      - alert: CertificateUnusable
        expr: vernemq_listener_tls_error == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the certificate files of {{ $labels.listener }} on {{ $labels.node }} cannot be used as they are; the former ones stay in force"
          remedy: "mqadmin tls check"
      - alert: LoginsFailBehindBroker
        expr: sum by (node) (rate(vernemq_auth_database_errors[5m])) + sum by (node) (rate(vernemq_webhooks_endpoint_failures[5m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the database or webhook that decides about clients of {{ $labels.node }} does not answer"
          remedy: "the log at the level error names it"
      - alert: DiskSlow
        expr: histogram_quantile(0.99, sum by (node, le) (rate(vernemq_message_store_sync_microseconds_bucket[5m]))) > 250000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "a write of {{ $labels.node }} to its disk takes {{ $value | humanize }} microseconds, and publishers wait for it"
          remedy: "look for others that use this disk"
