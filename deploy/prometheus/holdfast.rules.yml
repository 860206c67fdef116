# Alert rules for Holdfast. They expect the job name `holdfast` (prometheus.yml beside this
# file); the limits marked as yours depend on what your queues are for. What each metric is
# stands in /metrics itself (HELP). Each rule's expr stands on one line, which a test reads.
groups:
  - name: holdfast-cluster
    rules:
      - alert: HoldfastNoLeader
        expr: sum(holdfast_serving) < 1 or absent(holdfast_serving)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No Holdfast node serves clients
          description: Publishing and delivery stand still. See /readyz of each node for the reason; a majority of the nodes must be up and reach each other.

      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Holdfast node {{ $labels.instance }} does not answer
          description: The cluster goes on while a majority is up; one more node down and it may not.

      - alert: HoldfastPeerUnreachable
        expr: min by (peer) (holdfast_raft_peer_up) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: At least one node cannot reach node {{ $labels.peer }}
          description: Look for peer.down in the logs; the peer's process, the network between them, or a certificate.

      - alert: HoldfastNotReady
        expr: holdfast_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Holdfast node {{ $labels.instance }} takes no clients
          description: Its /readyz says why in one line.

      - alert: HoldfastLeaderFlaps
        expr: max(increase(holdfast_raft_leader_changes_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: The leader changes again and again
          description: A slow disk, a slow network or a node that restarts. Each change closes all clients.

      - alert: HoldfastFollowerLags
        expr: max by (peer) (holdfast_raft_peer_lag_entries) > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} is {{ $value }} entries behind
          description: It cannot take over, and counts for no majority. Its disk or its network is too slow, or it loads a snapshot.

      - alert: HoldfastStateMismatch
        expr: increase(holdfast_raft_hash_mismatches_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} and another Holdfast node have applied different entries"
          description: A defect of memory, of a disk, or of Holdfast. state.hash_mismatch in the log says who; what a majority contradicts sets its data aside and gets all anew (raft.conflict). Keep that aside folder, and examine the machine.

      - alert: HoldfastRestartLoop
        expr: changes(process_start_time_seconds{job="holdfast"}[15m]) > 2
        labels: {severity: critical}
        annotations:
          summary: Holdfast on {{ $labels.instance }} restarts again and again
          description: The last lines of its log before each start say why; node.fatal and disk.damaged first.

      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_not_after_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.use }} certificate of {{ $labels.instance }} ends within 14 days
          description: Replace certificate and key, then send HUP; certificate.loaded in the log says that they are in use.

  - name: holdfast-disk
    rules:
      - alert: HoldfastDiskFull
        expr: holdfast_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} has no room for more log
          description: Publishers get 502 while a majority is full; acknowledging goes on out of a reserve. Make room, it recovers by itself.

      - alert: HoldfastArchiveLost
        expr: max(holdfast_archive_lost_segments) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node has some segments of an archive
          description: Replays and subscriptions that catch up stop there. holdfastctl archive status names the files and says what to do.

      - alert: HoldfastArchiveIncomplete
        expr: holdfast_archive_missing_segments > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} lacks segments of the archives'
          description: It is new, its disk has no room, or the node that has them is down. See holdfastctl archive status.

      - alert: HoldfastClusterTimeSkew
        expr: abs(holdfast_cluster_time_skew_seconds) > 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Cluster time differs from the majority of the clocks by {{ $value }} s
          description: While cluster time is ahead it runs at half speed, so delays and visibility timeouts take twice as long. See holdfastctl problems.

      - alert: HoldfastClockSkew
        expr: abs(holdfast_clock_skew_seconds + holdfast_cluster_time_skew_seconds) > 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.instance }} differs from the rest of the cluster by {{ $value }} s
          description: Repair time synchronisation before a majority of the clocks is wrong.

      - alert: HoldfastDiskSlow
        expr: holdfast_disk_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} is too slow
          description: Leadership moves away from it. Look for whatever else uses the disk.

      - alert: HoldfastSyncSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(holdfast_disk_sync_latency_seconds_bucket[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Syncs of {{ $labels.instance }} take {{ $value }} s (99 of 100 take less)
          description: Messages of durability 2 wait for them.

      - alert: HoldfastCommitSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(holdfast_raft_commit_latency_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Commits take {{ $value }} s (99 of 100 take less)
          description: Each confirmation waits for a majority. Compare the sync latency of the nodes and the network between them.

  - name: holdfast-queues
    rules:
      - alert: HoldfastDeadLetters
        expr: sum by (queue) (increase(holdfast_queue_dead_lettered_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Messages of queue {{ $labels.queue }} go to the dead letter queue
          description: Subscribers refuse them, or they are damaged. See getdlqmsgs.

      # Yours: how long may a message wait for a subscriber?
      - alert: HoldfastBacklogOld
        expr: max by (queue) (holdfast_queue_backlog_age_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The first message of queue {{ $labels.queue }} has been waiting for {{ $value }} s
          description: There are no subscribers, or too few, or they do not acknowledge.

      - alert: HoldfastQueueNearlyFull
        expr: max by (queue) (sum by (queue, instance) (holdfast_queue_messages) / on (queue, instance) holdfast_queue_messages_limit) > 0.8 or max by (queue) (holdfast_queue_bytes / holdfast_queue_bytes_limit) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Queue {{ $labels.queue }} is full to more than four fifths
          description: At its limit publishers are refused with 210 or 211.

      - alert: HoldfastMemoryNearlyFull
        expr: sum by (instance) (holdfast_queue_bytes) / on (instance) holdfast_memory_messages_limit_bytes > 0.8 or holdfast_memory_pressure == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The memory of {{ $labels.instance }} for messages is full to more than four fifths
          description: At its limit publishers are refused with 501. Acknowledge or purge messages, or let the nodes use more memory.

      - alert: HoldfastSlowClients
        expr: sum(increase(holdfast_slow_clients_dropped_total[15m])) > 10
        labels: {severity: info}
        annotations:
          summary: Clients are dropped because they read too slowly
          description: Their sessions are saved, and they may resume; look at them or at max-write-queue-bytes.

  - name: holdfast-notices
    rules:
      - alert: HoldfastSubscriptionDeadLetters
        expr: max by (subscription) (holdfast_subscription_dead_letters) > 0
        labels: {severity: warning}
        annotations:
          summary: Subscription {{ $labels.subscription }} has {{ $value }} dead letters
          description: Mend its consumer, then holdfastctl dlq redrive. They go after dlq-retention-secs.

      # Yours: how long may a subscription be full or paused?
      - alert: HoldfastSubscriptionBehind
        expr: max by (subscription) (holdfast_subscription_lag_messages) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Subscription {{ $labels.subscription }} is {{ $value }} messages behind its topic
          description: It is full or paused. What leaves the archive before it has caught up is lost to it.

      - alert: HoldfastSubscriptionMissed
        expr: sum(increase(holdfast_notifications_total{action="subscription.missed"}[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: A subscription has missed messages for good
          description: They left the archive while it was behind. holdfastctl notifications says which one, and how many.

      - alert: HoldfastArchiveTrimmed
        expr: sum(increase(holdfast_notifications_total{action="archive.trimmed"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Archives have lost their oldest messages to full disks
          description: Replays reach less far back than archive-days. holdfastctl notifications says how far.

      - alert: HoldfastTaskEnded
        expr: sum(increase(holdfast_notifications_total{action="task.end"}[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: A redrive, move or replay has ended
          description: holdfastctl notifications says which one, and how.

      - alert: HoldfastTaskFailed
        expr: sum by (queue) (increase(holdfast_queue_tasks_failed_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A redrive, move or replay of {{ $labels.queue }} has failed
          description: holdfastctl notifications says why, and how far it came.

      - alert: HoldfastAuditFlooded
        expr: sum(increase(holdfast_events_dropped_total[1h])) > 1000
        labels: {severity: warning}
        annotations:
          summary: The audit log and the notices lose old events quickly
          description: Somebody repeats an action very often. Look for dropped_before in holdfastctl audit and notices.
