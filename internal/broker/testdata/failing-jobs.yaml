# A test for promtool. Its clock begins at 0, and the alerts are compared at 300 seconds.
rule_files: [../../../docs/guides/monitor/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      # Jobs fail on one node, after the last success on the other.
      - {series: 'vernemq_group_jobs_failing_timestamp_microseconds{group="failing",topic="jobs",node="a"}', values: 20000000+0x10}
      - {series: 'vernemq_group_last_success_timestamp_microseconds{group="failing",topic="jobs",node="a"}', values: 0+0x10}
      - {series: 'vernemq_group_last_success_timestamp_microseconds{group="failing",topic="jobs",node="b"}', values: 10000000+0x10}
      - {series: 'vernemq_group_attempts_failed{group="failing",topic="jobs",node="a",cause="timeout"}', values: 0+60x10}
      - {series: 'vernemq_group_attempts_failed{group="failing",topic="jobs",node="a",cause="error"}', values: 0+1x10}
      # Its unconfirmed jobs count as completed, but are no success.
      - {series: 'vernemq_group_jobs_completed{group="failing",topic="jobs",node="a"}', values: 0+1x10}
      # The other node has completed a job since.
      - {series: 'vernemq_group_jobs_failing_timestamp_microseconds{group="recovered",topic="jobs",node="a"}', values: 20000000+0x10}
      - {series: 'vernemq_group_last_success_timestamp_microseconds{group="recovered",topic="jobs",node="a"}', values: 0+0x10}
      - {series: 'vernemq_group_last_success_timestamp_microseconds{group="recovered",topic="jobs",node="b"}', values: 30000000+0x10}
      # One job keeps failing while jobs wait on the other node.
      - {series: 'vernemq_group_attempts_failing_timestamp_microseconds{group="blocked",topic="jobs",node="a"}', values: 20000000+0x10}
      - {series: 'vernemq_group_last_success_timestamp_microseconds{group="blocked",topic="jobs",node="a"}', values: 0+0x10}
      - {series: 'vernemq_group_jobs_waiting{group="blocked",topic="jobs",node="b"}', values: 3+0x10}
      - {series: 'vernemq_group_oldest_job_seconds{group="blocked",topic="jobs",node="b"}', values: 0+60x10}
      # The same job has failed before the others arrived.
      - {series: 'vernemq_group_attempts_failing_timestamp_microseconds{group="busy",topic="jobs",node="a"}', values: 20000000+0x10}
      - {series: 'vernemq_group_last_success_timestamp_microseconds{group="busy",topic="jobs",node="a"}', values: 0+0x10}
      - {series: 'vernemq_group_jobs_waiting{group="busy",topic="jobs",node="b"}', values: 3+0x10}
      - {series: 'vernemq_group_oldest_job_seconds{group="busy",topic="jobs",node="b"}', values: -30+60x10}
      # A node of release 0.9 completes jobs.
      - {series: 'vernemq_group_jobs_failing_timestamp_microseconds{group="mixed",topic="jobs",node="a"}', values: 20000000+0x10}
      - {series: 'vernemq_group_last_success_timestamp_microseconds{group="mixed",topic="jobs",node="a"}', values: 0+0x10}
      - {series: 'vernemq_group_jobs_completed{group="mixed",topic="jobs",node="b"}', values: 0+1x10}
      # An operator has paused the group.
      - {series: 'vernemq_group_jobs_failing_timestamp_microseconds{group="paused",topic="jobs",node="a"}', values: 20000000+0x10}
      - {series: 'vernemq_group_last_success_timestamp_microseconds{group="paused",topic="jobs",node="a"}', values: 0+0x10}
      - {series: 'vernemq_group_paused{group="paused",topic="jobs",node="a"}', values: 1+0x10}
    alert_rule_test:
      - eval_time: 5m
        alertname: GroupJobsFailing
        exp_alerts:
          - exp_labels: {severity: critical, group: failing, topic: jobs}
            exp_annotations:
              summary: 'every attempt in the group failing fails, mostly with the cause "timeout"'
              remedy: Run mqadmin doctor to see the last error, and repair the workers or the service that they need. The jobs use up their attempts meanwhile
              runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#when-every-attempt-fails
          - exp_labels: {severity: critical, group: blocked, topic: jobs}
            exp_annotations:
              summary: 'every attempt in the group blocked fails'
              remedy: Run mqadmin doctor to see the last error, and repair the workers or the service that they need. The jobs use up their attempts meanwhile
              runbook_url: https://github.com/mqadmin/mqadmin/blob/main/docs/guides/work-queues.md#when-every-attempt-fails
