# Tests the alert rules. Run `promtool test rules holdfast.rules.test.yml`.
rule_files:
  - holdfast.rules.yml
evaluation_interval: 15s

tests:
  - name: a standby that is down raises only its own alert, which becomes critical after an hour
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", instance="node4"}', values: 1 0x70}
      - {series: 'holdfast_standby{instance="node4"}', values: 1 stale}
      - {series: 'holdfast_serving{instance="node1"}', values: 1x70}
      - {series: 'holdfast_raft_peer_up{instance="node1", peer="4"}', values: 1 0x70}
      - {series: 'holdfast_raft_peer_lag_entries{instance="node1", peer="4"}', values: 0+20000x70}
      - {series: 'holdfast_standby_lag_seconds{instance="node1", peer="4"}', values: 0 0+60x70}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 1m, exp_samples: []}
      - expr: count by (alertname, severity) (ALERTS)
        eval_time: 10m
        exp_samples: [{labels: '{alertname="HoldfastStandbyBehind", severity="warning"}', value: 1}]
      - expr: count by (alertname, severity) (ALERTS)
        eval_time: 65m
        exp_samples: [{labels: '{alertname="HoldfastStandbyBehind", severity="critical"}', value: 1}]

  - name: a standby's clock raises an alert only while the standby does not lag
    interval: 1m
    input_series:
      - {series: 'holdfast_serving{instance="node1"}', values: 1x20}
      - {series: 'holdfast_standby_lag_seconds{instance="node1", peer="4"}', values: 20x10 0x10}
      - {series: 'holdfast_standby{instance="node4"}', values: 1x20}
      - {series: 'holdfast_clock_skew_seconds{instance="node4"}', values: 20x20}
      - {series: 'holdfast_cluster_time_skew_seconds{instance="node4"}', values: -5x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: count by (alertname) (ALERTS)
        eval_time: 19m
        exp_samples: [{labels: '{alertname="HoldfastClockSkew"}', value: 1}]

  - name: a standby that is cut off raises no alert about readiness, files or the voters
    interval: 1m
    input_series:
      - {series: 'holdfast_serving{instance="node1"}', values: 1x70}
      - {series: 'holdfast_standby{instance="node4"}', values: 1x70}
      - {series: 'holdfast_ready{instance="node4"}', values: 0x70}
      - {series: 'holdfast_raft_peer_up{instance="node4", peer="1"}', values: 0x70}
      - {series: 'holdfast_backlog_missing_segments{instance="node4"}', values: 5x70}
      - {series: 'holdfast_archive_missing_segments{instance="node4"}', values: 5x70}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 65m, exp_samples: []}

  - name: a certificate raises an alert in its last 14 days, but only in the last quarter of its lifetime
    interval: 1m
    input_series:
      - series: holdfast_certificate_not_after_seconds{instance="hours-41-of-160", use="client"}
        values: 147600x2
      - series: holdfast_certificate_not_before_seconds{instance="hours-41-of-160", use="client"}
        values: -428400x2
      - series: holdfast_certificate_not_after_seconds{instance="hours-39-of-160", use="client"}
        values: 140400x2
      - series: holdfast_certificate_not_before_seconds{instance="hours-39-of-160", use="client"}
        values: -435600x2
      - series: holdfast_certificate_not_after_seconds{instance="days-15-of-365", use="client"}
        values: 1296000x2
      - series: holdfast_certificate_not_before_seconds{instance="days-15-of-365", use="client"}
        values: -30240000x2
      - series: holdfast_certificate_not_after_seconds{instance="days-13-of-365", use="client"}
        values: 1123200x2
      - series: holdfast_certificate_not_before_seconds{instance="days-13-of-365", use="client"}
        values: -30412800x2
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastCertificateExpires"})
        eval_time: 1m
        exp_samples:
          - {labels: '{instance="hours-39-of-160"}', value: 1}
          - {labels: '{instance="days-13-of-365"}', value: 1}

  - name: an exceeded quota raises an alert only if the rejections continue
    interval: 15s
    input_series:
      - series: holdfast_quota_rejected_total{instance="node1", tenant="shop", quota="max-links"}
        values: 1+5x30
      - series: holdfast_quota_rejected_total{instance="node1", tenant="burst", quota="max-links"}
        values: 1 50x30
    alert_rule_test:
      - eval_time: 4m
        alertname: HoldfastQuotaExceeded
        exp_alerts:
          - exp_labels: {tenant: shop, quota: max-links, severity: warning}
            exp_annotations:
              summary: Tenant shop keeps exceeding max-links
              description: Its requests are being rejected. holdfastctl key show shows the usage of an access key, and holdfastctl key set raises its quotas.
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-quota-is-exceeded

  - name: rejected publishes raise a critical alert only if the problem is critical
    interval: 1m
    input_series:
      - {series: 'holdfast_problems{kind="publishes-rejected", severity="warn"}', values: 1x9}
      - {series: 'holdfast_problems{kind="publishes-rejected", severity="critical"}', values: 0x4 1x4}
    alert_rule_test:
      - {eval_time: 4m, alertname: HoldfastPublishersStopped, exp_alerts: []}
      - eval_time: 8m
        alertname: HoldfastPublishersStopped
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Publishes are rejected or blocked for lack of space
              description: A queue is full, or disk space or memory is short. holdfastctl problems names the queue, the limit and the remedy.
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#publishes-are-rejected

  - name: a definitions file that is not applied raises an alert
    interval: 1m
    input_series:
      - {series: 'holdfast_problems{kind="definitions-failed", severity="warn"}', values: 0x4 1x5}
    alert_rule_test:
      - {eval_time: 4m, alertname: HoldfastDefinitionsFailed, exp_alerts: []}
      - eval_time: 7m
        alertname: HoldfastDefinitionsFailed
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A node could not apply its definitions file
              description: holdfastctl problems names the node, whose standard error has the reason.
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#the-definitions-file-is-not-applied

  - name: expired messages raise an alert only if they are not forwarded
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_dead_lettered_total{queue="delay", reason="expired"}', values: 0+100x6}
      - {series: 'holdfast_queue_dead_letters{queue="delay", reason="expired"}', values: 3 0 9 0 0 5 2}
      - {series: 'holdfast_queue_dead_letters{queue="stuck", reason="expired"}', values: 1x6}
    alert_rule_test:
      - {eval_time: 0m, alertname: HoldfastDeadLetters, exp_alerts: []}
      - eval_time: 6m
        alertname: HoldfastDeadLetters
        exp_alerts:
          - exp_labels: {queue: stuck, severity: warning}
            exp_annotations:
              summary: Messages in queue stuck are being dead-lettered
              description: Consumers rejected the messages, or the messages reached a limit, are corrupt or cannot be forwarded. Inspect the dead letters in the console or with holdfastctl dlq groups.
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#messages-are-dead-lettered

  - name: an expiring access key raises an alert
    interval: 1m
    input_series:
      - {series: 'holdfast_problems{kind="key-expiry", severity="warn"}', values: 1x10}
    alert_rule_test:
      - eval_time: 6m
        alertname: HoldfastKeyExpiry
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: An access key expires soon or has expired
              description: holdfastctl key list shows the expiry and the last use of each key.
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#an-access-key-expires

  - name: waiting for a delivery rate raises no alert
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_rate_limited{queue="limited"}', values: 1x70}
      - {series: 'holdfast_queue_rate_limited{queue="slow"}', values: 0x70}
      - {series: 'holdfast_queue_backlog_age_seconds{queue="limited"}', values: 900x70}
      - {series: 'holdfast_queue_backlog_age_seconds{queue="slow"}', values: 900x70}
      - {series: 'holdfast_subscription_lag_messages{subscription="limited", topic="t"}', values: 9x70}
      - {series: 'holdfast_subscription_lag_messages{subscription="slow", topic="t"}', values: 9x70}
    promql_expr_test:
      - expr: count by (queue, subscription) (ALERTS{alertname=~"HoldfastBacklogOld|HoldfastSubscriptionBehind"})
        eval_time: 65m
        exp_samples:
          - {labels: '{queue="slow"}', value: 1}
          - {labels: '{subscription="slow"}', value: 1}

  - name: failing deliveries raise one alert that survives a change of the cause and of the leader
    interval: 15s
    input_series:
      - series: holdfast_queue_failing{instance="node1", queue="jobs", cause="none"}
        values: 0 0 stale
      - series: holdfast_queue_failing{instance="node1", queue="jobs", cause="retried"}
        values: _ _ 1 1 stale
      - series: holdfast_queue_failing{instance="node2", queue="jobs", cause="none"}
        values: _ _ _ _ _ 0 0 stale _ _ 0x20
      - series: holdfast_queue_failing{instance="node2", queue="jobs", cause="consumer_lost"}
        values: _ _ _ _ _ _ _ 1 1 1 stale
      - series: holdfast_queue_failing{instance="node1", queue="healthy", cause="none"}
        values: 0x30
    alert_rule_test:
      - {eval_time: 15s, alertname: HoldfastDeliveriesFailing, exp_alerts: []}
      - eval_time: 30s
        alertname: HoldfastDeliveriesFailing
        exp_alerts:
          - exp_labels: {queue: jobs, severity: critical}
            exp_annotations:
              summary: Most deliveries from queue jobs are failing
              description: "Latest cause: retried. holdfastctl problems shows the consumer's failure reason. Check the consumers' logs, and run holdfastctl queue pause jobs to save the messages' attempts."
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#deliveries-are-failing
      - eval_time: 90s
        alertname: HoldfastDeliveriesFailing
        exp_alerts:
          - exp_labels: {queue: jobs, severity: critical}
            exp_annotations:
              summary: Most deliveries from queue jobs are failing
              description: "holdfastctl problems shows the consumer's failure reason. Check the consumers' logs, and run holdfastctl queue pause jobs to save the messages' attempts."
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#deliveries-are-failing
      - {eval_time: 5m, alertname: HoldfastDeliveriesFailing, exp_alerts: []}

  - name: an overdue backup is one alert, which outlasts a failover and ends with a good backup
    interval: 1m
    input_series:
      - {series: 'holdfast_problems{instance="a",kind="backup-overdue",severity="warn"}', values: 0x9 1x9 0x20}
      - {series: 'holdfast_problems{instance="b",kind="backup-overdue",severity="warn"}', values: 0x20 1x9 0x9}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastBackupOverdue, exp_alerts: []}
      - eval_time: 22m
        alertname: HoldfastBackupOverdue
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The cluster has no recent good backup
              description: holdfastctl status shows the age of the last one, and journalctl -u holdfast-backup shows why the job fails.
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-backup-is-overdue
      - {eval_time: 35m, alertname: HoldfastBackupOverdue, exp_alerts: []}

  - name: only new unroutable messages raise the alert
    interval: 1m
    input_series:
      - {series: 'holdfast_topic_unroutable_total{topic="old"}', values: 7x6}
      - {series: 'holdfast_topic_unroutable_total{topic="celeryev"}', values: 0+1x6}
      - {series: 'holdfast_topic_unroutable_total{topic="shop~celery.pidbox"}', values: 0+1x6}
      - {series: 'holdfast_builtin_unroutable_total{topic="amq.default"}', values: 0+1x6}
    alert_rule_test:
      - eval_time: 6m
        alertname: HoldfastMessagesUnroutable
        exp_alerts:
          - exp_labels: {severity: info, topic: amq.default}
            exp_annotations:
              summary: Messages to the exchange amq.default reach no queue
              description: They are confirmed and dropped. A binding or a queue may be missing.
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#messages-are-unroutable

  - name: the share of failures matters, and not their number
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_failed_total{queue="small"}', values: 0+10x12}
      - {series: 'holdfast_queue_acked_total{queue="small"}', values: 0+20x12}
      - {series: 'holdfast_queue_failed_total{queue="large"}', values: 0+1000x12}
      - {series: 'holdfast_queue_acked_total{queue="large"}', values: 0+4000x12}
    alert_rule_test:
      - eval_time: 12m
        alertname: HoldfastFailureShareHigh
        exp_alerts:
          - exp_labels: {severity: warning, queue: small}
            exp_annotations:
              summary: At least a quarter of the deliveries from queue small are failing
              description: holdfastctl problems shows the share and the latest failure reason.
              runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#deliveries-are-failing
