# Alert rules for Holdfast. They expect the job name `holdfast`, as in prometheus.yml. Thresholds marked "Adjust" depend
# on your workload. The HELP lines in /metrics describe each metric. Keep each expr on one line for the tests.
# Each runbook_url leads to the alert's entry in docs/operations/troubleshooting.md.
groups:
  - name: holdfast-cluster
    rules:
      - alert: HoldfastNoLeader
        expr: sum(holdfast_serving) < 1 or absent(holdfast_serving)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No Holdfast node is serving clients
          description: Publishing and delivery have stopped. A quorum of nodes must be running and connected. Check /readyz on each node for the reason.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#there-is-no-leader

      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0 unless on (instance) last_over_time(holdfast_standby[7d]) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Holdfast node {{ $labels.instance }} is not responding
          description: The cluster is available while a quorum is running. Another node failure may cause an outage.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-node-is-down-or-not-ready

      - alert: HoldfastPeerUnreachable
        expr: min by (peer) (holdfast_raft_peer_up unless on (instance) holdfast_standby == 1) == 0 unless on (peer) holdfast_standby_lag_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: At least one node cannot reach node {{ $labels.peer }}
          description: Search the logs for peer.down. Check the peer's process, the network and the certificates.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-peer-is-unreachable

      - alert: HoldfastNotReady
        expr: holdfast_ready == 0 unless on (instance) holdfast_standby == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Holdfast node {{ $labels.instance }} is not ready for clients
          description: The node's /readyz endpoint reports the reason.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-node-is-down-or-not-ready

      - alert: HoldfastLeaderFlaps
        expr: max(increase(holdfast_raft_leader_changes_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: The leader is changing frequently
          description: The usual causes are a slow disk, a slow network or a node that keeps restarting. Each change briefly pauses all clients.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#the-leader-changes-often-or-a-follower-lags

      - alert: HoldfastFollowerLags
        expr: max by (peer) (holdfast_raft_peer_lag_entries) > 10000 unless on (peer) holdfast_standby_lag_seconds
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} is {{ $value }} entries behind
          description: The node cannot become leader or help to commit new entries. Its disk or network is too slow, or it is loading a snapshot.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#the-leader-changes-often-or-a-follower-lags

      # This alert replaces the ones above for a standby. The ranges keep it firing during a failover.
      - alert: HoldfastStandbyBehind
        expr: max by (peer) (max_over_time(holdfast_standby_lag_seconds[1m])) >= 60 < 3600
        labels: {severity: warning}
        annotations:
          summary: Standby {{ $labels.peer }} is {{ $value | humanizeDuration }} behind
          description: A loss of the voters' site would now lose the changes of that time. See holdfastctl problems.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-standby-is-behind

      - alert: HoldfastStandbyBehind
        expr: max by (peer) (max_over_time(holdfast_standby_lag_seconds[1m])) >= 3600 or on () sum(max_over_time(holdfast_problems{kind="standby-behind", severity="critical"}[1m])) > 0
        labels: {severity: critical}
        annotations:
          summary: A standby is more than an hour behind, or has lost its complete copy
          description: A loss of the voters' site would now lose messages. See holdfastctl problems.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-standby-is-behind

      - alert: HoldfastStateMismatch
        expr: increase(holdfast_raft_hash_mismatches_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} and another Holdfast node have applied different entries"
          description: The cause is faulty memory, a faulty disk or a bug in Holdfast. The state.hash_mismatch log event identifies the nodes. A node that disagrees with the majority quarantines its data and resynchronizes (raft.conflict). Preserve the quarantine directory and examine that machine.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#nodes-have-different-state

      - alert: HoldfastRestartLoop
        expr: changes(process_start_time_seconds{job="holdfast"}[15m]) > 2
        labels: {severity: critical}
        annotations:
          summary: Holdfast on {{ $labels.instance }} is restarting repeatedly
          description: Check the last log lines before each restart, especially node.fatal and disk.damaged.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-node-does-not-start

      # `holdfastctl backup expect` sets the threshold. The range keeps the alert firing during a failover.
      - alert: HoldfastBackupOverdue
        expr: sum(max_over_time(holdfast_problems{kind="backup-overdue"}[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster has no recent good backup
          description: holdfastctl status shows the age of the last one, and journalctl -u holdfast-backup shows why the job fails.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-backup-is-overdue

      - alert: HoldfastCertificateExpires
        expr: >-
          holdfast_certificate_not_after_seconds - time() < 14 * 86400
          unless holdfast_certificate_not_after_seconds - time()
            >= (holdfast_certificate_not_after_seconds - holdfast_certificate_not_before_seconds) / 4
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.use }} certificate of {{ $labels.instance }} expires soon
          description: Run 'holdfastctl setup renew', or replace your own certificate and its key and send SIGHUP. The certificate.loaded log event confirms the change.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-certificate-expires

  - name: holdfast-disk
    rules:
      - alert: HoldfastDiskFull
        expr: holdfast_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} is full or cannot be written
          description: While no quorum has free space, durable publishes fail with code 502. Acknowledgements continue by using reserved space. Free disk space, or search the node's log for backlog.failed.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-disk-is-full

      # Adjust this to the time that you need to restart consumers or enlarge a disk.
      - alert: HoldfastDiskFilling
        expr: holdfast_disk_time_to_full_seconds < 24 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} will be full in about {{ $value | humanizeDuration }}
          description: '{{ range query "topk(3, max by (queue) (deriv(holdfast_queue_disk_bytes[10m])) > 0)" }}{{ .Labels.queue }} grows by {{ .Value | humanize1024 }}B/s. {{ end }}Start consumers, purge or limit the growing queues, or enlarge the disk. See holdfastctl problems.'
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#the-disk-is-filling-up

      - alert: HoldfastDiskFullSoon
        expr: holdfast_disk_time_to_full_seconds < 2 * 3600
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} will be full in about {{ $value | humanizeDuration }}
          description: '{{ range query "topk(3, max by (queue) (deriv(holdfast_queue_disk_bytes[10m])) > 0)" }}{{ .Labels.queue }} grows by {{ .Value | humanize1024 }}B/s. {{ end }}While no quorum has free space, all queues reject durable publishes. See holdfastctl problems.'
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#the-disk-is-filling-up

      - alert: HoldfastBacklogUnreadable
        expr: max by (queue) (holdfast_queue_unreadable_messages) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node can read {{ $value }} messages of queue {{ $labels.queue }}
          description: The messages behind them wait. Start any node that is down. Otherwise run holdfastctl backlog status for the file name, and then holdfastctl backlog drop.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-backlog-segment-is-unreadable

      - alert: HoldfastBacklogIncomplete
        expr: holdfast_backlog_missing_segments > 0 unless on (instance) holdfast_standby == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is missing backlog segments'
          description: Some queued messages have one copy fewer than they should. The node is new, its disk is full, or the nodes that have the segments are down. See holdfastctl backlog status.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-node-lacks-backlog-or-archive-segments

      - alert: HoldfastArchiveLost
        expr: max(holdfast_archive_lost_segments) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Some archive segments are missing on every node
          description: Replays and subscriptions that are catching up stop at the gap. Run holdfastctl archive status for the file names and recovery steps.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#an-archive-segment-is-lost

      - alert: HoldfastArchiveIncomplete
        expr: holdfast_archive_missing_segments > 0 unless on (instance) holdfast_standby == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is missing archive segments'
          description: The node is new, its disk is full, or the node that has the segments is down. See holdfastctl archive status.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-node-lacks-backlog-or-archive-segments

      # A standby that lags gets the voters' clock readings late.
      - alert: HoldfastClusterTimeSkew
        expr: abs(holdfast_cluster_time_skew_seconds) > 2 unless on (instance) holdfast_standby == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Cluster time differs from the majority of the clocks by {{ $value }} s
          description: While cluster time is ahead it runs at half speed, so delays and visibility timeouts take twice as long. See holdfastctl problems.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#clocks-are-skewed

      - alert: HoldfastClockSkew
        expr: abs(holdfast_clock_skew_seconds + holdfast_cluster_time_skew_seconds) > 2 unless on (instance) (holdfast_standby == 1 and on () max(holdfast_standby_lag_seconds) > 1)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.instance }} differs from the rest of the cluster by {{ $value }} s
          description: Repair time synchronisation before a majority of the clocks is wrong.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#clocks-are-skewed

      - alert: HoldfastDiskSlow
        expr: holdfast_disk_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} is too slow
          description: The node gives up leadership while its disk is slow. Check for other processes that use the disk.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#disks-or-commits-are-slow

      - alert: HoldfastSyncSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(holdfast_disk_sync_latency_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The 99th percentile fsync latency of {{ $labels.instance }} is {{ $value }} s
          description: Confirmations of durability 2 messages wait for fsync.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#disks-or-commits-are-slow

      - alert: HoldfastCommitSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(holdfast_raft_commit_latency_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The 99th percentile commit latency is {{ $value }} s
          description: Each commit waits for a quorum. Check the fsync latency of the nodes and the network between them.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#disks-or-commits-are-slow

  - name: holdfast-queues
    rules:
      # The leader sets the gauge after 15 seconds of failures. The range covers a change of leader, after which the
      # new leader counts the failures from zero.
      - alert: HoldfastDeliveriesFailing
        expr: max by (queue) (max_over_time(holdfast_queue_failing[2m])) == 1
        labels: {severity: critical}
        annotations:
          summary: Most deliveries from queue {{ $labels.queue }} are failing
          description: '{{ range printf "holdfast_queue_failing{queue=%q} == 1" $labels.queue | query }}Latest cause: {{ .Labels.cause }}. {{ end }}holdfastctl problems shows the consumer''s failure reason. Check the consumers'' logs, and run holdfastctl queue pause {{ $labels.queue }} to save the messages'' attempts.'
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#deliveries-are-failing

      # The minimum of failures keeps the retries of one bad message on a quiet queue from causing the alert.
      - alert: HoldfastFailureShareHigh
        expr: >-
          sum by (queue) (increase(holdfast_queue_failed_total[5m])) > 20
          and 3 * sum by (queue) (increase(holdfast_queue_failed_total[5m]))
          >= sum by (queue) (increase(holdfast_queue_acked_total[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: At least a quarter of the deliveries from queue {{ $labels.queue }} are failing
          description: holdfastctl problems shows the share and the latest failure reason.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#deliveries-are-failing

      - alert: HoldfastConsumerUnresponsive
        expr: sum(holdfast_problems{kind="unresponsive-consumer"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A consumer has stopped sending heartbeats
          description: holdfastctl problems names the queue, and holdfastctl consumer list names the consumer.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-consumer-is-unresponsive

      # Expiry is the purpose of a delay queue, so expired messages count only if they are not forwarded.
      - alert: HoldfastDeadLetters
        expr: >-
          sum by (queue) (increase(holdfast_queue_dead_lettered_total{reason!="expired"}[15m])) > 0
          or max by (queue) (min_over_time(holdfast_queue_dead_letters{reason="expired"}[5m]) > 0
          and holdfast_queue_dead_letters offset 5m)
        labels: {severity: warning}
        annotations:
          summary: Messages in queue {{ $labels.queue }} are being dead-lettered
          description: Consumers rejected the messages, or the messages reached a limit, are corrupt or cannot be forwarded. Inspect the dead letters in the console or with holdfastctl dlq groups.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#messages-are-dead-lettered

      # Adjust this to the time that a message may wait for a consumer.
      - alert: HoldfastBacklogOld
        expr: max by (queue) (holdfast_queue_backlog_age_seconds) > 300 unless on (queue) holdfast_queue_rate_limited == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The oldest message in queue {{ $labels.queue }} has been waiting for {{ $value }} s
          description: The queue is paused, has too few consumers, or has consumers that do not acknowledge messages. holdfastctl problems names the cause.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#messages-are-not-delivered

      - alert: HoldfastQueueNearlyFull
        expr: max by (queue) (sum by (queue, instance) (holdfast_queue_messages) / on (queue, instance) holdfast_queue_messages_limit) > 0.8 or max by (queue) (holdfast_queue_bytes / holdfast_queue_bytes_limit) > 0.8 or max by (queue) (holdfast_queue_resident_bytes / holdfast_queue_resident_limit_bytes) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Queue {{ $labels.queue }} is more than 80% full
          description: When the queue is full, publishes fail with code 210 or 211. Dead letters and retrying and delayed messages count too. holdfastctl problems shows what fills the queue.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-queue-is-nearly-full

      - alert: HoldfastPublishesRejected
        expr: sum by (queue, reason) (increase(holdfast_queue_rejected_total[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Queue {{ $labels.queue }} is rejecting publishes ({{ $labels.reason }})
          description: holdfastctl problems and the publish.rejected log event name the cause.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#publishes-are-rejected

      - alert: HoldfastPublishersStopped
        expr: sum(holdfast_problems{kind="publishes-rejected", severity="critical"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Publishes are rejected or blocked for lack of space
          description: A queue is full, or disk space or memory is short. holdfastctl problems names the queue, the limit and the remedy.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#publishes-are-rejected

      # Celery broadcasts its events and control messages whether or not anybody listens.
      - alert: HoldfastMessagesUnroutable
        expr: sum by (topic) (increase(holdfast_topic_unroutable_total{topic!~"(.+[.~])?(celeryev|celery[.]pidbox)"}[5m])) > 0 or sum by (topic) (increase(holdfast_builtin_unroutable_total[5m])) > 0
        labels: {severity: info}
        annotations:
          summary: Messages to the exchange {{ $labels.topic }} reach no queue
          description: They are confirmed and dropped. A binding or a queue may be missing.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#messages-are-unroutable

      - alert: HoldfastQuotaExceeded
        expr: sum by (tenant, quota) (increase(holdfast_quota_rejected_total[2m])) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: Tenant {{ $labels.tenant }} keeps exceeding {{ $labels.quota }}
          description: Its requests are being rejected. holdfastctl key show shows the usage of an access key, and holdfastctl key set raises its quotas.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-quota-is-exceeded

      - alert: HoldfastPossibleLoss
        expr: sum(holdfast_problems{kind="possible-loss"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Confirmed messages may be lost
          description: holdfastctl problems names the node, the event and the old files.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#confirmed-messages-may-be-lost

      - alert: HoldfastDefinitionsFailed
        expr: sum(holdfast_problems{kind="definitions-failed"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A node could not apply its definitions file
          description: holdfastctl problems names the node, whose standard error has the reason.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#the-definitions-file-is-not-applied

      - alert: HoldfastKeyExpiry
        expr: sum(holdfast_problems{kind="key-expiry"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An access key expires soon or has expired
          description: holdfastctl key list shows the expiry and the last use of each key.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#an-access-key-expires

      - alert: HoldfastLookAheadFull
        expr: sum(holdfast_problems{kind="look-ahead"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Blocked message keys are holding back the rest of a queue
          description: A consumer is idle although messages wait on disk. holdfastctl problems names the queue.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#blocked-messages-hold-back-a-queue

      - alert: HoldfastMemoryNearlyFull
        expr: holdfast_memory_messages_bytes / holdfast_memory_messages_limit_bytes > 0.75 or holdfast_memory_pressure == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Resident messages use more than 75% of their memory limit on {{ $labels.instance }}
          description: The publishes of the largest tenants fail first, with code 649 or 501. Acknowledge or purge messages, or raise the memory limit of the nodes.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#the-memory-is-nearly-full

      - alert: HoldfastAuthFailures
        expr: sum by (protocol) (increase(holdfast_auth_failures_total[15m])) > 20
        labels: {severity: warning}
        annotations:
          summary: Clients keep failing to authenticate with the protocol {{ $labels.protocol }}
          description: A client has outdated credentials, or somebody is guessing them. The log event auth.failed has the address, and the key id if that key exists.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#clients-fail-to-authenticate

      - alert: HoldfastMessagesDropped
        expr: sum(holdfast_problems{kind="messages-dropped"}) > 0
        labels: {severity: warning}
        annotations:
          summary: A queue has deleted messages that nobody had finished
          description: holdfastctl problems names the queue, the count, and the setting or policy.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#messages-are-missing

      - alert: HoldfastEndpointDown
        expr: sum(holdfast_problems{kind="endpoint-down"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The HTTP endpoint of a queue has accepted no job for five minutes
          description: holdfastctl problems names the queue and the last reason.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#an-http-endpoint-is-down

      - alert: HoldfastConsumersCutOff
        expr: sum(holdfast_problems{kind="consumers-cut-off"}) > 0
        labels: {severity: warning}
        annotations:
          summary: The consumers of a queue are cut off again and again, so their jobs run twice
          description: holdfastctl problems names the queue and the reason, and the log event client.cut_off names the client.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#clients-are-cut-off

      - alert: HoldfastSlowClients
        expr: sum(increase(holdfast_clients_cut_off_total{reason=~"slow_reader|memory"}[15m])) > 10
        labels: {severity: info}
        annotations:
          summary: Clients are being disconnected because they read too slowly
          description: The log event client.cut_off names the clients. Lower their prefetch or raise max-write-queue-bytes.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#clients-are-cut-off

  - name: holdfast-notifications
    rules:
      - alert: HoldfastSubscriptionDeadLetters
        expr: max by (subscription) (holdfast_subscription_dead_letters) > 0
        labels: {severity: warning}
        annotations:
          summary: Subscription {{ $labels.subscription }} has {{ $value }} dead letters
          description: Fix the consumer, then run holdfastctl dlq redrive. Dead letters are deleted after dlq-retention-secs.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#messages-are-dead-lettered

      # Adjust this to the time that a subscription may be full or paused.
      - alert: HoldfastSubscriptionBehind
        expr: max by (subscription, topic) (holdfast_subscription_lag_messages) > 0 unless on (subscription) label_replace(holdfast_queue_rate_limited == 1, "subscription", "$1", "queue", "(.*)")
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Subscription {{ $labels.subscription }} is {{ $value }} messages behind the topic {{ $labels.topic }}
          description: The subscription is full or paused. It will miss any messages that leave the archive before it catches up. If its lag fills the disk, the topic rejects publishes.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-subscription-is-behind

      # The delay allows for provisioning tools that replace a queue.
      - alert: HoldfastSubscriptionQueueMissing
        expr: max by (subscription, topic) (holdfast_subscription_queue_missing) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The queue {{ $labels.subscription }} is subscribed to the topic {{ $labels.topic }} but does not exist
          description: Create the queue, or run holdfastctl subscription unbind.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-subscriptions-queue-is-missing

      - alert: HoldfastSubscriptionMissed
        expr: sum(increase(holdfast_notifications_total{action="subscription.missed"}[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: A subscription has permanently missed messages
          description: The messages left the archive while the subscription was behind. holdfastctl notifications shows the subscription and the count.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-subscription-missed-messages

      - alert: HoldfastArchiveTrimmed
        expr: sum(increase(holdfast_notifications_total{action="archive.trimmed"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: The oldest archived messages were deleted to free disk space
          description: Replays cannot cover the full archive-days period, or a JMS subscriber missed messages. See holdfastctl notifications.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#an-archive-was-trimmed

      - alert: HoldfastTaskEnded
        expr: sum(increase(holdfast_notifications_total{action="task.end"}[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: A redrive, move or replay has ended
          description: holdfastctl notifications shows the task and its outcome.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-task-has-ended-or-failed

      - alert: HoldfastTaskFailed
        expr: sum by (queue) (increase(holdfast_queue_tasks_failed_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A redrive, move or replay of {{ $labels.queue }} has failed
          description: holdfastctl notifications shows the reason and the task's progress.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-task-has-ended-or-failed

      - alert: HoldfastMoveOrRestoreStalled
        expr: sum(holdfast_problems{kind=~"move-stalled|import-stalled"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: An unfinished move or restore keeps a queue unavailable
          description: holdfastctl problems names the queue and the command that resumes or aborts the operation.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-move-or-restore-has-stalled

      - alert: HoldfastScheduleFailing
        expr: sum(holdfast_problems{kind="schedule-failing"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A schedule cannot publish
          description: holdfastctl problems names the schedule and the cause.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#a-schedule-cannot-publish

      - alert: HoldfastAuditFlooded
        expr: sum(increase(holdfast_events_dropped_total[1h])) > 1000
        labels: {severity: warning}
        annotations:
          summary: Old audit events and notifications are being discarded rapidly
          description: A client is repeating an action very often. Look for dropped_before in the output of holdfastctl audit and holdfastctl notifications.
          runbook_url: https://holdfast.example/docs/operations/troubleshooting.html#the-audit-log-is-flooded
