# Alerts for Chrono-Flow, for Prometheus 2.42 and later. docs/monitoring.md says what each of them means.
#
# Only the leader exports metrics of jobs. Alerts about jobs keep firing for two minutes, so that a change of leader does not end them.
groups:
  - name: chrono-flow
    rules:
      - alert: ChronoFlowNoLeader
        # If no controller responds, the metric is missing. Then the expression falls back to Prometheus's own `up` metric.
        expr: (sum by (job) (chrono_flow_raft_leader) or 0 * count by (job) (up{job=~"chrono-flow.*"})) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.job }} has no leader. No new runs start.
          description: Start the controllers that are down. More than half of them must run and reach each other.

      - alert: ChronoFlowControllerDown
        expr: up{job=~"chrono-flow.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Controller {{ $labels.instance }} does not respond.
          description: Jobs run as usual while more than half of the controllers are up.

      - alert: ChronoFlowTrouble
        expr: max by (job, code) (chrono_flow_troubles{code!~"starting|no_leader|controller_away|no_worker|reading_jobs|history_.*|api_open|no_secret"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Chrono-Flow needs attention: {{ $labels.code }}."
          description: "Run `chrono-flow cluster status` to see the cause and what to do."

      - alert: ChronoFlowNotDeciding
        expr: max by (job, code) (chrono_flow_troubles{code=~"no_worker|history_full|reading_jobs"}) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No job starts: {{ $labels.code }}."
          description: "Run `chrono-flow cluster status` to see the cause and what to do."

      - alert: ChronoFlowJobFailing
        expr: max by (job, job_name) (chrono_flow_job_failures) > 0
        keep_firing_for: 2m
        labels:
          severity: warning
        annotations:
          summary: The work of {{ $labels.job_name }} has failed {{ $value }} times in a row.
          description: "`chrono-flow job show '{{ $labels.job_name }}'` shows the runs. `chrono-flow run logs RUN` shows their output."

      - alert: ChronoFlowJobOverdue
        expr: max by (job, job_name) (chrono_flow_job_overdue) > 0
        for: 30s
        keep_firing_for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job_name }} should have run, and did not."
          description: "`chrono-flow why '{{ $labels.job_name }}' TIME` shows the reason."

      - alert: ChronoFlowRunsStartLate
        expr: histogram_quantile(0.99, sum by (job, le) (rate(chrono_flow_run_start_delay_seconds_bucket[10m]))) > 5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 1% of commands start more than {{ $value | humanizeDuration }} late.
          description: Usually, all worker slots are in use. See `chrono-flow worker list` and the Plan page.

      - alert: ChronoFlowHistoryWaits
        expr: max by (job) (chrono_flow_unrecorded_runs / chrono_flow_unrecorded_runs_limit) > 0.5
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The queue of runs that wait for the database is {{ $value | humanizePercentage }} full.
          description: At 100%, no new runs start until the database is back.

      - alert: ChronoFlowJobsNearlyFull
        expr: max by (job) (chrono_flow_jobs_bytes / chrono_flow_jobs_limit_bytes) > 0.9
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The jobs take {{ $value | humanizePercentage }} of their size limit.
          description: At 100%, nobody can add a job. Delete some, or raise `--max-jobs-mib`.

      - alert: ChronoFlowTimersWait
        expr: max by (job, job_name) (chrono_flow_job_timers_delay_seconds) > 300
        for: 1m
        keep_firing_for: 2m
        labels:
          severity: warning
        annotations:
          summary: Timers or deliveries of {{ $labels.job_name }} have waited for {{ $value | humanizeDuration }}.
          description: Run `chrono-flow timer list` to see what they wait for.
