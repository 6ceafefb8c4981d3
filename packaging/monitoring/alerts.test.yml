# promtool test rules alerts.test.yml
rule_files:
  - alerts.yml

evaluation_interval: 15s

tests:
  - name: nothing is wrong
    interval: 15s
    input_series:
      - series: up{job="chrono-flow", instance="a"}
        values: 1x40
      - series: chrono_flow_raft_leader{job="chrono-flow", instance="a"}
        values: 1x40
      - series: chrono_flow_troubles{job="chrono-flow", instance="a", code="api_open"}
        values: 1x40
      - series: chrono_flow_job_failures{job="chrono-flow", instance="a", job_name="backup"}
        values: 0x40
      - series: chrono_flow_job_overdue{job="chrono-flow", instance="a", job_name="backup"}
        values: 0x40
      - series: chrono_flow_unrecorded_runs{job="chrono-flow", instance="a"}
        values: 9x40
      - series: chrono_flow_unrecorded_runs_limit{job="chrono-flow", instance="a"}
        values: 1000x40
      - series: chrono_flow_run_start_delay_seconds_bucket{job="chrono-flow", instance="a", le="0.005"}
        values: 0+10x40
      - series: chrono_flow_run_start_delay_seconds_bucket{job="chrono-flow", instance="a", le="+Inf"}
        values: 0+10x40
    promql_expr_test:
      - expr: ALERTS
        eval_time: 10m
        exp_samples: []

  - name: a change of leader is no alert, and no end of one
    interval: 15s
    input_series:
      - series: up{job="chrono-flow", instance="a"}
        values: 1x40
      - series: up{job="chrono-flow", instance="b"}
        values: 1x40
      - series: chrono_flow_raft_leader{job="chrono-flow", instance="a"}
        values: 1x10 0x30
      - series: chrono_flow_raft_leader{job="chrono-flow", instance="b"}
        values: 0x12 1x28
      - series: chrono_flow_job_failures{job="chrono-flow", instance="a", job_name="backup"}
        values: 3x10 stale
      - series: chrono_flow_job_failures{job="chrono-flow", instance="b", job_name="backup"}
        values: _x13 3x27
    alert_rule_test:
      - alertname: ChronoFlowNoLeader
        eval_time: 5m
        exp_alerts: []
      - alertname: ChronoFlowJobFailing
        eval_time: 3m
        exp_alerts: &failing
          - exp_labels: { severity: warning, job: chrono-flow, job_name: backup }
            exp_annotations:
              summary: The work of backup has failed 3 times in a row.
              description: "`chrono-flow job show 'backup'` shows the runs. `chrono-flow run logs RUN` shows their output."
      - alertname: ChronoFlowJobFailing
        eval_time: 5m
        exp_alerts: *failing

  - name: all controllers are gone
    interval: 15s
    input_series:
      - series: up{job="chrono-flow", instance="a"}
        values: 1x4 0x20
      - series: chrono_flow_raft_leader{job="chrono-flow", instance="a"}
        values: 1x4 stale
    alert_rule_test:
      - alertname: ChronoFlowNoLeader
        eval_time: 1m
        exp_alerts: []
      - alertname: ChronoFlowNoLeader
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: chrono-flow }
            exp_annotations:
              summary: Cluster chrono-flow has no leader. No new runs start.
              description: Start the controllers that are down. More than half of them must run and reach each other.
      - alertname: ChronoFlowControllerDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: warning, job: chrono-flow, instance: a }
            exp_annotations:
              summary: Controller a does not respond.
              description: Jobs run as usual while more than half of the controllers are up.

  - name: the database is away, until nothing starts any more
    interval: 15s
    input_series:
      - series: chrono_flow_troubles{job="chrono-flow", instance="a", code="database_away"}
        values: 1x40
      - series: chrono_flow_troubles{job="chrono-flow", instance="a", code="history_full"}
        values: _x20 1x20
      - series: chrono_flow_unrecorded_runs{job="chrono-flow", instance="a"}
        values: 0+50x40
      - series: chrono_flow_unrecorded_runs_limit{job="chrono-flow", instance="a"}
        values: 1000x40
    alert_rule_test:
      - alertname: ChronoFlowTrouble
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: chrono-flow, code: database_away }
            exp_annotations:
              summary: "Chrono-Flow needs attention: database_away."
              description: "Run `chrono-flow cluster status` to see the cause and what to do."
      - alertname: ChronoFlowHistoryWaits
        eval_time: 2m
        exp_alerts: []
      - alertname: ChronoFlowHistoryWaits
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: chrono-flow }
            exp_annotations:
              summary: The queue of runs that wait for the database is 80% full.
              description: At 100%, no new runs start until the database is back.
      - alertname: ChronoFlowNotDeciding
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: critical, job: chrono-flow, code: history_full }
            exp_annotations:
              summary: "No job starts: history_full."
              description: "Run `chrono-flow cluster status` to see the cause and what to do."

  - name: a job that did not run, and commands that start late
    interval: 15s
    input_series:
      - series: chrono_flow_job_overdue{job="chrono-flow", instance="a", job_name="reports/daily"}
        values: 1x80
      - series: chrono_flow_run_start_delay_seconds_bucket{job="chrono-flow", instance="a", le="5"}
        values: 0x80
      - series: chrono_flow_run_start_delay_seconds_bucket{job="chrono-flow", instance="a", le="15"}
        values: 0+10x80
      - series: chrono_flow_run_start_delay_seconds_bucket{job="chrono-flow", instance="a", le="+Inf"}
        values: 0+10x80
    alert_rule_test:
      - alertname: ChronoFlowJobOverdue
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, job: chrono-flow, job_name: reports/daily }
            exp_annotations:
              summary: reports/daily should have run, and did not.
              description: "`chrono-flow why 'reports/daily' TIME` shows the reason."
      - alertname: ChronoFlowRunsStartLate
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: chrono-flow }
            exp_annotations:
              summary: 1% of commands start more than 14.9s late.
              description: Usually, all worker slots are in use. See `chrono-flow worker list` and the Plan page.

  - name: the jobs grow towards their size limit
    interval: 1m
    input_series:
      - series: chrono_flow_jobs_bytes{job="chrono-flow", instance="a"}
        values: 80x4 95x4
      - series: chrono_flow_jobs_limit_bytes{job="chrono-flow", instance="a"}
        values: 100x9
    alert_rule_test:
      - alertname: ChronoFlowJobsNearlyFull
        eval_time: 4m
      - alertname: ChronoFlowJobsNearlyFull
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: chrono-flow }
            exp_annotations:
              summary: The jobs take 95% of their size limit.
              description: At 100%, nobody can add a job. Delete some, or raise `--max-jobs-mib`.

  - name: due timers wait longer and longer, and those of a busy job only briefly
    interval: 1m
    input_series:
      - series: chrono_flow_job_timers_delay_seconds{job="chrono-flow", instance="a", job_name="remind"}
        values: 0+60x9
      - series: chrono_flow_job_timers_delay_seconds{job="chrono-flow", instance="a", job_name="busy"}
        values: 2x9
    alert_rule_test:
      - alertname: ChronoFlowTimersWait
        eval_time: 5m
      - alertname: ChronoFlowTimersWait
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: chrono-flow, job_name: remind }
            exp_annotations:
              summary: Timers or deliveries of remind have waited for 8m 0s.
              description: Run `chrono-flow timer list` to see what they wait for.
