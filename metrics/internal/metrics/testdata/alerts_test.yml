# For "promtool test rules". Samples are one minute apart.
rule_files: [../../../alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy hour, with a short outage, a restart, a short pause, some failures and a filter that grows
    interval: 1m
    input_series:
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="ran"}', values: 0+900x30 0+900x30}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="skipped"}', values: 0+90x30 0+90x30}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="failed"}', values: 0+9x30 0+9x30}
      - {series: 'dedup_duplicates_prevented_total{consumer_group="billing",topic="orders"}', values: 0+90x30 0+90x30}
      - {series: 'dedup_waiting_for_store{consumer_group="billing"}', values: 0+0x9 40 0+0x50}
      - {series: 'dedup_store_errors_total{consumer_group="billing",topic="orders"}', values: 0+0x9 3+0x20 0+0x30}
      - {series: 'dedup_longest_run_seconds{consumer_group="billing"}', values: 2+0x60}
      - {series: 'dedup_filter_fill_ratio{consumer_group="billing"}', values: 0.7+0.01x15 0.6+0x45}
      - {series: 'dedup_sweep_failures{consumer_group="billing"}', values: 0+0x9 2 0+0x50}
      - {series: 'dedup_sweep_lag_seconds{consumer_group="billing"}', values: 0+60x20 0+0x39}
      - {series: 'dedup_reconcile_failures_total{consumer_group="billing"}', values: 0+0x9 1+0x20 0+0x30}
      - {series: 'dedup_unprotected_total{consumer_group="billing",topic="orders"}', values: 0+0x60}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="dead"}', values: 0+0x60}
      - {series: 'dedup_cancelled_total{consumer_group="billing",topic="orders"}', values: 0+0x60}
      - {series: 'dedup_keyless_total{consumer_group="billing",topic="orders"}', values: 0+0x60}
      - {series: 'dedup_conflicts_total{consumer_group="billing",topic="orders"}', values: 0+0x60}
      - {series: 'dedup_losses_total{consumer_group="billing"}', values: 0+0x60}
      - {series: 'dedup_offset_reset_timestamp_seconds{consumer_group="billing"}', values: 0+0x60}
      - {series: 'dedup_send_refused_queues{consumer_group="billing"}', values: 0+0x9 1 0+0x50}
      - {series: 'dedup_queue_blocked_seconds{consumer_group="billing"}', values: 0+60x4 0+0x55}
      - {series: 'dedup_broker_problems{consumer_group="billing"}', values: 0+0x9 1 0+0x50}
      - {series: 'dedup_orphaned{consumer_group="billing"}', values: 0+0x60}
      - {series: 'dedup_reconcile_oldest_seconds{consumer_group="billing"}', values: 0+0x60}
      - {series: 'dedup_not_started_total{consumer_group="billing",topic="orders"}', values: 0+0x9 9+9x5 54+0x44}
      - {series: 'dedup_paused{consumer_group="billing",topic="orders"}', values: 0+0x39 1+0x3 0+0x16}
      - {series: 'dedup_pause_overdue{consumer_group="billing",topic="orders"}', values: 0+0x60}
    promql_expr_test:
      - expr: &fired count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples: []

  - interval: 1m
    input_series:
      - {series: 'dedup_waiting_for_store{consumer_group="billing"}', values: 5+0x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupStoreDown"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_store_errors_total{consumer_group="billing",topic="orders"}', values: 0+9x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupStoreDown"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_losses_total{consumer_group="billing"}', values: 0+0x55 1+0x5}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupRecordsLost"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_unprotected_total{consumer_group="billing",topic="orders"}', values: 0+0x55 1+0x5}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupUnprotected"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_unrecorded_total{consumer_group="billing",topic="orders"}', values: 0+0x55 1+0x5}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupUnprotected"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="dead"}', values: 0+0x55 1+0x5}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupDeadLetters"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_open_dead_letters{consumer_group="billing"}', values: 5+0x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupDeadLetters"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="ran"}', values: 0+80x60}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="failed"}', values: 0+20x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupFailing"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_longest_run_seconds{consumer_group="billing"}', values: 0+60x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupStuck"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_orphaned{consumer_group="billing"}', values: 1+0x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupStuck"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_cancelled_total{consumer_group="billing",topic="orders"}', values: 0+0x55 1+0x5}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupStuck"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_keyless_total{consumer_group="billing",topic="orders"}', values: 0+0x55 1+0x5}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupKeyMissing"}', value: 1}]}

  - name: a missing key is critical only in a topic where nothing runs
    interval: 1m
    input_series:
      - {series: 'dedup_keyless_total{consumer_group="billing",topic="orders"}', values: 0+0x45 9+9x15}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="ran"}', values: 0+9x45 405+0x15}
      - {series: 'dedup_keyless_total{consumer_group="billing",topic="refunds"}', values: 0+9x60}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="refunds",outcome="ran"}', values: 0+9x60}
    promql_expr_test:
      - expr: count by (topic, severity) (ALERTS{alertname="DedupKeyMissing",alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{topic="orders",severity="critical"}', value: 1}
          - {labels: '{topic="refunds",severity="warning"}', value: 1}

  - interval: 1m
    input_series:
      - {series: 'dedup_conflicts_total{consumer_group="billing",topic="orders"}', values: 0+0x55 1+0x5}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupConflicts"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="ran"}', values: 0+40x60}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="skipped"}', values: 0+60x60}
      - {series: 'dedup_duplicates_prevented_total{consumer_group="billing",topic="orders"}', values: 0+60x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupDuplicateStorm"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_filter_fill_ratio{consumer_group="billing"}', values: 0.85+0x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupFilterFull"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_sweep_failures{consumer_group="billing"}', values: 1+1x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupSweeperFails"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_sweep_lag_seconds{consumer_group="billing"}', values: 0+60x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupSweeperBehind"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_reconcile_oldest_seconds{consumer_group="billing"}', values: 0+60x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupReconcilerStalled"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_reconcile_failures_total{consumer_group="billing"}', values: 0+1x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupReconcilerStalled"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_offset_reset_timestamp_seconds{consumer_group="billing"}', values: _x54 3290+0x5}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupOffsetReset"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_send_refused_queues{consumer_group="billing"}', values: 1+0x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupSendRefused"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_broker_problems{consumer_group="billing"}', values: 1+0x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupCannotConsume"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_queue_blocked_seconds{consumer_group="billing"}', values: 0+60x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupOrderedQueueStalled"}', value: 1}]}

  - name: one message returns NotStarted in a busy topic
    interval: 1m
    input_series:
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="ran"}', values: 0+900x60}
      - {series: 'dedup_not_started_total{consumer_group="billing",topic="orders"}', values: 0+2x60}
      - {series: 'dedup_paused{consumer_group="billing",topic="orders"}', values: 0+0x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupNotStarted"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'dedup_paused{consumer_group="billing",topic="orders"}', values: 1+0x60}
      - {series: 'dedup_pause_overdue{consumer_group="billing",topic="orders"}', values: 0+0x58 1 1}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="DedupPaused"}', value: 1}
          - {labels: '{alertname="DedupPausedTooLong"}', value: 1}

  - name: an hour's pause with failing probes and a reconciler, and then a backlog
    interval: 1m
    input_series:
      - {series: 'dedup_paused{consumer_group="billing",topic="orders"}', values: 0+0x4 1+0x59 0+0x35}
      - {series: 'dedup_pause_overdue{consumer_group="billing",topic="orders"}', values: 0+0x100}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="ran"}', values: 0+900x4 3600+0x59 9000+9000x35}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="failed"}', values: 0+0x4 20+10x59 610+0x35}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="deferred"}', values: 0+0x4 5+5x59 300+0x35}
      - {series: 'dedup_not_started_total{consumer_group="billing",topic="orders"}', values: 0+0x4 5+5x59 300+0x35}
      - {series: 'dedup_reconcile_oldest_seconds{consumer_group="billing"}', values: 0+0x14 600+60x69 0+0x15}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[100m]))
        eval_time: 100m
        exp_samples: [{labels: '{alertname="DedupPaused"}', value: 1}]

  - name: a missing key is not critical because of a pause
    interval: 1m
    input_series:
      - {series: 'dedup_paused{consumer_group="billing",topic="orders"}', values: 0+0x4 1+0x19 0+0x5}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="ran"}', values: 0+9x4 36+0x20 45+9x4}
      - {series: 'dedup_keyless_total{consumer_group="billing",topic="orders"}', values: 0+1x30}
    promql_expr_test:
      - expr: count by (severity) (count_over_time(ALERTS{alertname="DedupKeyMissing",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples: [{labels: '{severity="warning"}', value: 1}]

  - name: a paused process does not hide the failures of another
    interval: 1m
    input_series:
      - {series: 'dedup_paused{consumer_group="billing",topic="orders",instance="a"}', values: 1+0x60}
      - {series: 'dedup_paused{consumer_group="billing",topic="orders",instance="b"}', values: 0+0x60}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="failed",instance="b"}', values: 0+20x60}
      - {series: 'dedup_not_started_total{consumer_group="billing",topic="orders",instance="b"}', values: 0+2x60}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="DedupPaused"}', value: 1}
          - {labels: '{alertname="DedupFailing"}', value: 1}
          - {labels: '{alertname="DedupNotStarted"}', value: 1}

  - name: many short pauses do not hide failures
    interval: 1m
    input_series:
      - {series: 'dedup_paused{consumer_group="billing",topic="orders"}', values: 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="ran"}', values: 0+2x60}
      - {series: 'dedup_deliveries_total{consumer_group="billing",topic="orders",outcome="failed"}', values: 0+20x60}
    promql_expr_test:
      - {expr: *fired, eval_time: 1h, exp_samples: [{labels: '{alertname="DedupFailing"}', value: 1}]}
