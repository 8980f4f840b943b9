# Alerts for brokers that are scraped by a job named mqadmin.
groups:
  - name: mqadmin
    rules:
      - alert: BrokerDown
        expr: up{job="mqadmin"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          remedy: "Run mqadmin cluster show on another node, and journalctl -u mqadmin on this one"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#a-node-is-down
      - alert: NoNodeAcceptsClients
        expr: max by (job) (vernemq_node_ready unless vernemq_node_witness == 1) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no node is ready for clients"
          remedy: "Run mqadmin doctor. To end a cordon, run mqadmin node uncordon"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#why-a-node-is-not-ready
      - alert: NodeNotReady
        expr: vernemq_node_not_ready{reason!="cordoned"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is not ready for clients: {{ $labels.reason }}"
          remedy: "mqadmin doctor"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#why-a-node-is-not-ready
      - alert: NodeStaysCordoned
        expr: vernemq_node_not_ready{reason="cordoned"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has been cordoned for an hour"
          remedy: "If its maintenance is finished, run mqadmin node uncordon --node {{ $labels.node }}"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/operate.md#stop-new-connections-to-a-node
      - alert: BrokerWithoutMajority
        expr: vernemq_netsplit_detected - vernemq_netsplit_resolved > 0 unless vernemq_node_witness == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} cannot reach a majority of the cluster"
          remedy: "Start the missing nodes"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#a-node-is-down
      - alert: WitnessUnreachable
        expr: vernemq_cluster_witnesses_unreachable > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot reach the witness, so the failure of another node can stop the service"
          remedy: "Run mqadmin cluster show, and start the witness or repair its network. If that takes long, remove it to return to a plain pair"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/clustering.md#when-the-witness-is-down
      - alert: NextFailureMayStopCluster
        expr: vernemq_cluster_weakness{reason!="witness_unreachable"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the cluster of {{ $labels.node }} may not survive the next failure: {{ $labels.reason }}"
          description: >-
            {{ range query (printf "vernemq_cluster_voter_lag_seconds{node=%q} > 0" $labels.node) }}A voter is {{ .Value }} s behind the leader.{{ end }}
          remedy: "mqadmin doctor"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/clustering.md#check-the-protection
      - alert: BrokerCannotWrite
        expr: vernemq_message_store_unavailable == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} cannot write messages to its disk"
          remedy: "Check df and dmesg on that host. The node recovers automatically when the disk works again"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#a-full-disk
      - alert: MessagesDropped
        expr: increase(vernemq_queue_message_drop[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "queues on {{ $labels.node }} are full, and messages are dropped"
          remedy: "mqadmin session show --client_id --offline_messages --dropped_messages --order-by=-dropped_messages"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#reasons-for-lost-messages
      - alert: MessagesLost
        expr: >-
          increase(vernemq_router_shared_lost[10m]) > 0
          or increase(vernemq_queue_shared_message_lost[10m]) > 0
          or increase(vernemq_cluster_spool_dropped[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} may have lost messages for a shared group or an unreachable node"
          remedy: "mqadmin losses show"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#reasons-for-lost-messages
      - alert: PublishesRefused
        expr: sum by (node) (rate(vernemq_mqtt_publish_error[5m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} does not acknowledge publishes, because the cluster is not ready"
          remedy: "mqadmin cluster show"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#why-a-node-is-not-ready
      - alert: JobsWaitForOperator
        expr: vernemq_cluster_stranded_jobs > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} holds back {{ $value }} jobs or QoS 2 messages, because an unreachable node may have delivered them"
          remedy: "Start that node. If you know that it is off, run mqadmin node release-held --node {{ $labels.node }}. Add a witness to avoid such waits"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/reliability.md#when-a-node-is-silent
      - alert: MessagesWaitForNode
        expr: vernemq_cluster_spool_bytes > 1e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is storing {{ $value | humanize1024 }}B of messages for unreachable nodes"
          remedy: "Start those nodes or remove them"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#a-node-is-down
      - alert: SecondCopyMissing
        expr: vernemq_message_store_copy_missing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has no current second copy of its queued messages"
          remedy: "Run mqadmin cluster show, and start the node that holds the copy or check its disk"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#a-second-copy-is-not-current
      - alert: ConnectionsRefused
        expr: sum by (node, listener) (rate(vernemq_listener_connections_refused[5m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} refuses connections to {{ $labels.listener }}, because it has reached max_connections or the limit of open files"
          remedy: "mqadmin listener show; ulimit -n"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/sizing.md#limits-to-raise
      - alert: CertificateUnusable
        expr: vernemq_listener_tls_error == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the certificate files of {{ $labels.listener }} on {{ $labels.node }} are invalid, so the node still uses the old ones"
          remedy: "mqadmin tls check"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/security.md#renewing-certificates
      - alert: CertificateExpiring
        expr: vernemq_tls_certificate_seconds_left < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a certificate of {{ $labels.node }} has expired, or expires within 14 days"
          remedy: "Renew it. To find it, run mqadmin tls show --node {{ $labels.node }}"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/security.md#renewing-certificates
      - alert: AuthFileUnusable
        expr: vernemq_auth_file_error == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot load the file of {{ $labels.plugin }}, so changes to it have no effect"
          remedy: "Correct the file. The node's log shows which line is invalid"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/users.md#password-and-acl-files
      - alert: LoginsFailBehindBroker
        expr: sum by (node) (rate(vernemq_auth_database_errors[5m])) > 0 or sum by (node) (rate(vernemq_webhooks_endpoint_failures[5m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the authentication database or webhook of {{ $labels.node }} is failing"
          remedy: "Search the log for level=error to see which one is failing"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/users.md#how-plugins-work-together
      - alert: DiskSpaceLow
        expr: vernemq_disk_free_bytes / vernemq_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "only {{ $value | humanizePercentage }} of the disk of {{ $labels.node }} is free"
          remedy: "Add disk space, or find long queues with mqadmin top"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#a-full-disk
      - alert: BacklogFillsDisk
        expr: vernemq_backlog_largest_bytes > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is running out of disk space for backlogs; the largest is that of {{ if $labels.backlog }}the group {{ $labels.backlog }}{{ else }}a session{{ end }}"
          remedy: "Start its consumers or add disk space before its publishers are refused. mqadmin queue purge or mqadmin group purge deletes the backlog, and mqadmin doctor names it and prints the whole command"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/sizing.md#room-for-backlogs
      - alert: MemoryShort
        expr: vernemq_memory_pressure >= 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is close to its memory_budget, and drops or refuses messages when it gets closer"
          remedy: "Run mqadmin node status to see what uses the memory"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/sizing.md#the-memory-budget
      - alert: DiskSlow
        expr: histogram_quantile(0.99, sum by (node, le) (rate(vernemq_message_store_sync_microseconds_bucket[5m]))) > 250000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "disk writes on {{ $labels.node }} take {{ $value | humanize }} microseconds, which delays publishers"
          remedy: "Check whether other processes are using the same disk"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/troubleshooting.md#a-slow-disk
      - alert: GroupBacklogGrows
        expr: >-
          sum by (mountpoint, group, topic) (delta(vernemq_group_jobs_waiting[5m])) > 0
          and max by (mountpoint, group, topic) (vernemq_group_oldest_job_seconds) > 60
          unless max by (mountpoint, group, topic) (vernemq_group_paused) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "jobs arrive in the group {{ $labels.group }} faster than its workers complete them"
          remedy: "Run mqadmin group inspect to see how many workers are missing"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#watch-the-rates
      - alert: GroupWithoutMembers
        expr: >-
          sum by (mountpoint, group, topic) (vernemq_group_jobs_waiting) > 0
          and sum by (mountpoint, group, topic) (vernemq_group_members_online) == 0
          unless max by (mountpoint, group, topic) (vernemq_sink_unavailable) > 0
          unless max by (mountpoint, group, topic) (vernemq_group_paused) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} jobs wait in the group {{ $labels.group }}, and no worker is connected"
          remedy: "Start the workers"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#watch-the-rates
      - alert: GroupMemberStalled
        expr: vernemq_group_member_silent_seconds > 120
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "a worker of the group {{ $labels.group }} on {{ $labels.node }} holds jobs and acknowledges none"
          remedy: "Run mqadmin group inspect to find the worker, and take its jobs back with mqadmin group release"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#hung-workers
      - alert: GroupNearlyFull
        expr: vernemq_group_fill_percent >= 80
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the group {{ $labels.group }} uses {{ $value }} % of its limit on {{ $labels.node }}"
          remedy: "Add workers, or raise the limit with mqadmin group set"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#when-the-group-is-full
      - alert: GroupStopped
        expr: vernemq_group_dead_letters_full > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the group {{ $labels.group }} sends no jobs on {{ $labels.node }}, because its dead letters have reached their limit"
          remedy: "Fix the cause, and replay or delete the dead letters with mqadmin dead-letter"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#room-for-dead-letters
      - alert: SinkUnavailable
        expr: vernemq_sink_unavailable > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the target of the sink {{ $labels.group }} takes no jobs from {{ $labels.node }}"
          remedy: "Run mqadmin sink show to see the error. Repair the target, or correct the sink with mqadmin sink set. The jobs wait meanwhile"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/sinks.md#outages
      - alert: GroupWorkerFailing
        expr: vernemq_group_members_failing > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "all jobs of a worker of the group {{ $labels.group }} on {{ $labels.node }} fail"
          remedy: "Run mqadmin group inspect to see the error, and repair the worker's program. The jobs wait meanwhile"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/sinks.md#outages
      # Since the last success on any node, three different jobs have failed, or three attempts have failed while other jobs waited.
      # The rule compares the clocks of the nodes, which should agree within a few seconds. A node of release 0.9 shows only its completed jobs.
      - alert: GroupJobsFailing
        expr: >-
          (
            max by (mountpoint, group, topic) (vernemq_group_jobs_failing_timestamp_microseconds)
              > max by (mountpoint, group, topic) (vernemq_group_last_success_timestamp_microseconds)
            or
            max by (mountpoint, group, topic) (vernemq_group_attempts_failing_timestamp_microseconds)
              > max by (mountpoint, group, topic) (vernemq_group_last_success_timestamp_microseconds)
              > 1e6 * (time() - max by (mountpoint, group, topic) (vernemq_group_oldest_job_seconds))
            and sum by (mountpoint, group, topic) (vernemq_group_jobs_waiting) >= 3
          )
          unless sum by (mountpoint, group, topic) (
            increase(vernemq_group_jobs_completed[2m]) unless vernemq_group_last_success_timestamp_microseconds
          ) > 0
          unless max by (mountpoint, group, topic) (vernemq_group_paused{group!=""}) > 0
          unless max by (mountpoint, group, topic) (vernemq_group_members_failing) > 0
          unless max by (mountpoint, group, topic) (vernemq_sink_unavailable) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            every attempt in the group {{ $labels.group }} fails
            {{- with printf "topk(1, sum by (cause) (increase(vernemq_group_attempts_failed{mountpoint=%q, group=%q, topic=%q}[15m])) > 0)"
            $labels.mountpoint $labels.group $labels.topic | query }}, mostly with the cause "{{ . | first | label "cause" }}"{{ end }}
          remedy: "Run mqadmin doctor to see the last error, and repair the workers or the service that they need. The jobs use up their attempts meanwhile"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#when-every-attempt-fails
      - alert: GroupStaysPaused
        expr: sum by (mountpoint, group, topic) (vernemq_group_paused_growth) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the group {{ $labels.group }} is still paused, and its backlog has grown by {{ $value }} jobs"
          remedy: "Run mqadmin group resume. If the pause is intended, silence this alert"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#watch-the-rates
      - alert: GroupJobsUnconfirmed
        expr: increase(vernemq_job_unconfirmed[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "QoS 2 jobs on {{ $labels.node }} may not have been done, because their worker was interrupted"
          remedy: "Run mqadmin group show --wide to find the group, and then mqadmin dead-letter show reason=unconfirmed"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/workers.md#rules-for-mqtt-workers
      - alert: GroupHasDeadLetters
        expr: sum by (mountpoint, group, topic) (vernemq_group_dead_letters) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the group {{ $labels.group }} has {{ $value }} dead letters"
          remedy: "Run mqadmin dead-letter show, and then replay or delete them"
          runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#dead-letters
