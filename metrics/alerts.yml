# Prometheus alerting rules. Add this file to rule_files. See docs/runbook.md for how to handle each alert.
groups:
  - name: dedup
    rules:
      - alert: DedupStoreDown
        expr: >-
          sum by (consumer_group) (dedup_waiting_for_store) > 0
          or sum by (consumer_group) (increase(dedup_store_errors_total[2m])) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: The store is not responding and messages are waiting
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupstoredown

      - alert: DedupRecordsLost
        expr: sum by (consumer_group) (increase(dedup_losses_total[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: The store may have lost records, along with changes from transaction handlers
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#deduprecordslost

      # A reset usually happens before a process is first scraped, so increase() would miss it.
      - alert: DedupOffsetReset
        expr: time() - max by (consumer_group) (dedup_offset_reset_timestamp_seconds > 0) < 600
        labels: {severity: critical}
        annotations:
          summary: An offset was out of range, and messages may be lost
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupoffsetreset

      - alert: DedupSendRefused
        expr: sum by (consumer_group) (dedup_send_refused_queues) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: The broker is rejecting a retry or dead letter, which is blocking a queue
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupsendrefused

      - alert: DedupOrderedQueueStalled
        expr: max by (consumer_group) (dedup_queue_blocked_seconds) > 300
        labels: {severity: critical}
        annotations:
          summary: A message has been blocking later ones for five minutes
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#deduporderedqueuestalled

      - alert: DedupCannotConsume
        expr: sum by (consumer_group) (dedup_broker_problems) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: A consumer cannot receive some or all of its messages
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupcannotconsume

      - alert: DedupUnprotected
        expr: >-
          sum by (consumer_group, topic) (increase(dedup_unprotected_total[10m])) > 0
          or sum by (consumer_group, topic) (increase(dedup_unrecorded_total[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Messages are running without deduplication or finishing without being recorded
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupunprotected

      - alert: DedupPausedTooLong
        expr: max by (consumer_group, topic) (dedup_pause_overdue) > 0
        labels: {severity: critical}
        annotations:
          summary: A pause has passed its safe limit, so finished work may be repeated
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#deduppausedtoolong

      - alert: DedupPaused
        expr: max by (consumer_group, topic) (dedup_paused) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A topic is paused, and its messages are waiting
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#deduppaused

      - alert: DedupDeadLetters
        expr: >-
          sum by (consumer_group, topic) (increase(dedup_deliveries_total{outcome="dead"}[10m])) > 0
          or on (consumer_group) max by (consumer_group) (dedup_open_dead_letters) > 0
        labels: {severity: warning}
        annotations:
          summary: Messages are being moved to the dead-letter queue
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupdeadletters

      # This rule and the next ignore the probes of a process that stays paused, because DedupPaused reports it.
      - alert: DedupFailing
        expr: >-
          sum by (consumer_group, topic) (
            rate(dedup_deliveries_total{outcome="failed"}[5m])
            unless ignoring (outcome) min_over_time(dedup_paused[5m]) > 0
          )
          / sum by (consumer_group, topic) (rate(dedup_deliveries_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 10% of deliveries are failing
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupfailing

      # A ratio would miss a message that returns NotStarted every 30 seconds in a busy topic, possibly forever.
      - alert: DedupNotStarted
        expr: >-
          sum by (consumer_group, topic) (
            increase(dedup_not_started_total[5m]) unless min_over_time(dedup_paused[5m]) > 0
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Handlers keep returning NotStarted, and their messages are waiting
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupnotstarted

      - alert: DedupStuck
        expr: >-
          max by (consumer_group) (dedup_longest_run_seconds) > 300
          or sum by (consumer_group) (dedup_orphaned) > 0
          or sum by (consumer_group) (increase(dedup_cancelled_total[10m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A handler is stuck or was canceled
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupstuck

      - alert: DedupKeyMissing
        expr: >-
          sum by (consumer_group, topic) (increase(dedup_keyless_total[10m])) > 0
          unless sum by (consumer_group, topic) (increase(dedup_deliveries_total{outcome="ran"}[10m])) > 0
          unless max by (consumer_group, topic) (max_over_time(dedup_paused[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: Messages have no business key, and nothing in the topic runs
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupkeymissing

      - alert: DedupKeyMissing
        expr: >-
          sum by (consumer_group, topic) (increase(dedup_keyless_total[10m])) > 0
          and (
            sum by (consumer_group, topic) (increase(dedup_deliveries_total{outcome="ran"}[10m])) > 0
            or max by (consumer_group, topic) (max_over_time(dedup_paused[10m])) > 0
          )
        labels: {severity: warning}
        annotations:
          summary: Messages have no business key
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupkeymissing

      - alert: DedupConflicts
        expr: sum by (consumer_group, topic) (increase(dedup_conflicts_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Messages have the same key as an earlier message but a different fingerprint
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupconflicts

      - alert: DedupDuplicateStorm
        expr: >-
          sum by (consumer_group, topic) (rate(dedup_duplicates_prevented_total[5m]))
          / sum by (consumer_group, topic) (rate(dedup_deliveries_total[5m])) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: More than half of all deliveries are duplicates
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupduplicatestorm

      - alert: DedupFilterFull
        expr: max by (consumer_group) (dedup_filter_fill_ratio) > 0.8
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The filter is nearly full and is not growing
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupfilterfull

      - alert: DedupSweeperFails
        expr: max by (consumer_group) (dedup_sweep_failures) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Expired records are not being removed
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupsweeperfails

      - alert: DedupSweeperBehind
        expr: max by (consumer_group) (dedup_sweep_lag_seconds) > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Expired records are being removed too slowly or not at all
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupsweeperbehind

      # A message that the reconciler sends again waits for the end of a pause, and then for the backlog.
      - alert: DedupReconcilerStalled
        expr: >-
          max by (consumer_group) (dedup_reconcile_oldest_seconds) > 900
          unless max by (consumer_group) (max_over_time(dedup_paused[15m])) > 0
          or sum by (consumer_group) (increase(dedup_reconcile_failures_total[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The reconciler cannot finish its claims
          runbook_url: https://github.com/rocketmq-dedup/rocketmq-dedup-go/blob/main/docs/runbook.md#dedupreconcilerstalled
