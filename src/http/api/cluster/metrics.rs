//! `GET /metrics`: the counters of `crate::metrics` and current values, in the text format of Prometheus.

use std::sync::Arc;

use hyper::StatusCode;
use prometheus::{Encoder, Gauge, GaugeVec, Opts, Registry, TextEncoder};

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::views::jobs::folders::PolicyInfo;
use chrono_flow_api::views::jobs::timers::TimerQueueView;
use chrono_flow_interface::{ClusterInfo, JobMeasures, Measures};
use chrono_flow_model::containers::Backend;
use chrono_flow_model::time::ms_to_secs_f64;
use chrono_flow_model::{BackfillState, LockInfo, Permit, TroubleCode, UnixMs, WorkerInfo, WorkerState};
use chrono_flow_platform::commit;
use chrono_flow_platform::telemetry::metrics;

const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// `GET /metrics`
pub async fn read(context: Arc<Context>, _: Request) -> Answer {
    // Creates all counters, so that those without events are 0.
    metrics::start();
    let measures = context.engine.for_cluster().measure(context.settings.metrics_jobs_max).await;
    // The counters and the queues add up the runs of all folders.
    let sees_all = context.caller.rights.over_all().has(Permit::Inspect);
    let gauges = Gauges::default();
    let told = gauges
        .process()
        .and_then(|()| if sees_all { super::usage::register(&gauges.0) } else { Ok(()) })
        .and_then(|()| gauges.cluster(&context.engine.for_cluster().cluster(), &measures))
        .and_then(|()| gauges.workers(&context.engine.for_workers().workers()))
        .and_then(|()| if sees_all { gauges.queues(&measures) } else { Ok(()) })
        .and_then(|()| gauges.locks(&measures.locks))
        .and_then(|()| if measures.is_leader { gauges.policies(&context.engine.policies(None)) } else { Ok(()) })
        .and_then(|()| if measures.is_leader { gauges.timers(&context) } else { Ok(()) })
        .and_then(|()| gauges.calendars(&measures))
        .and_then(|()| gauges.jobs(&measures));
    told.map_err(Problem::internal)?;
    let mut text = Vec::new();
    for families in sees_all.then(prometheus::gather).into_iter().chain([gauges.0.gather()]) {
        TextEncoder::new().encode(&families, &mut text).map_err(Problem::internal)?;
    }
    Ok(reply::bytes(StatusCode::OK, TEXT, text))
}

/// Current values.
#[derive(Default)]
struct Gauges(Registry);

type Registered = prometheus::Result<()>;

impl Gauges {
    fn one(&self, name: &str, help: &str, value: f64) -> Registered {
        let gauge = Gauge::new(name, help)?;
        gauge.set(value);
        self.0.register(Box::new(gauge))
    }

    fn by<'a>(&self, name: &str, help: &str, label: &str, values: impl IntoIterator<Item = (&'a str, f64)>) -> Registered {
        let gauges = GaugeVec::new(Opts::new(name, help), &[label])?;
        for (value, number) in values {
            gauges.with_label_values(&[value]).set(number);
        }
        self.0.register(Box::new(gauges))
    }

    fn process(&self) -> Registered {
        let about = Opts::new("chrono_flow_build_info", "The version of this controller, and of its time zone data.");
        let about = about.const_labels(commit::own().map(|commit| ("git_commit".to_owned(), commit.to_string())).into_iter().collect());
        let gauges = GaugeVec::new(about, &["version", "time_zone_data"])?;
        gauges.with_label_values(&[env!("CARGO_PKG_VERSION"), &chrono_flow_model::schedule::ZoneDataVersion::BUNDLED.to_string()]).set(1.0);
        self.0.register(Box::new(gauges))
    }

    fn cluster(&self, cluster: &ClusterInfo, measures: &Measures) -> Registered {
        let others = cluster.members.iter().map(|member| (member.id.to_string(), f64::from(member.reachable))).collect::<Vec<_>>();
        let mut troubles: Vec<(&str, f64)> = Vec::new();
        for trouble in &cluster.troubles {
            let subjects = trouble.subjects.len().max(1) as f64;
            match troubles.iter_mut().find(|(code, _)| *code == trouble.code) {
                Some((_, count)) => *count += subjects,
                None => troubles.push((trouble.code, subjects)),
            }
        }
        self.one("chrono_flow_ready", "Whether this controller is ready.", f64::from(cluster.is_ready()))?;
        self.by("chrono_flow_troubles", "The problems that this controller sees, by their codes in GET /cluster.", "code", troubles)?;
        let is_on_hold = cluster.troubles.iter().any(|trouble| trouble.is(TroubleCode::OnHold));
        self.one("chrono_flow_on_hold", "Whether the cluster is on hold after a restore.", f64::from(is_on_hold))?;
        self.one("chrono_flow_raft_leader", "Whether this controller is the leader.", f64::from(measures.is_leader))?;
        self.one("chrono_flow_raft_leader_known", "Whether this controller knows a leader.", f64::from(cluster.leader.is_some()))?;
        self.one("chrono_flow_raft_term", "The number of the current term. Each election raises it.", cluster.term as f64)?;
        self.one("chrono_flow_raft_committed_index", "The last log entry that a majority has.", cluster.commit as f64)?;
        self.one("chrono_flow_raft_applied_index", "The last log entry that this controller has applied.", cluster.applied as f64)?;
        let others = others.iter().map(|(id, is_heard)| (id.as_str(), *is_heard));
        self.by("chrono_flow_controller_reachable", "Whether this controller reaches each controller.", "controller", others)
    }

    fn workers(&self, workers: &[WorkerInfo]) -> Registered {
        let count = |wanted| workers.iter().filter(|worker| worker.state == wanted).count() as f64;
        let states = [
            ("ready", WorkerState::Ready),
            ("draining", WorkerState::Draining),
            ("bad_clock", WorkerState::BadClock),
            ("unreachable", WorkerState::Unreachable),
            ("blocked", WorkerState::Blocked),
            ("refused", WorkerState::Refused),
        ];
        let counts = states.map(|(name, state)| (name, count(state)));
        let ready = || workers.iter().filter(|worker| worker.state == WorkerState::Ready);
        let sum = |of: fn(&WorkerInfo) -> u32| ready().map(|worker| f64::from(of(worker))).sum();
        self.by("chrono_flow_workers", "Workers, by state.", "state", counts)?;
        let backends = [("docker", Backend::Docker), ("podman", Backend::Podman), ("kubernetes", Backend::Kubernetes)];
        let counts = backends.map(|(name, backend)| (name, ready().filter(|worker| worker.containers == Some(backend)).count() as f64));
        self.by("chrono_flow_container_workers", "Ready workers with --containers, by back end.", "backend", counts)?;
        self.one(
            "chrono_flow_worker_slots",
            "The slots of all ready workers: how many commands they can run at once.",
            sum(|worker| worker.slots),
        )?;
        self.one("chrono_flow_worker_slots_used", "The commands that run on ready workers.", sum(|worker| worker.running))
    }

    fn queues(&self, measures: &Measures) -> Registered {
        let (runs, changes) = (measures.unrecorded_runs, measures.unrecorded_change_bytes);
        self.one("chrono_flow_jobs_bytes", "The size of all jobs together.", measures.jobs_bytes.is as f64)?;
        self.one("chrono_flow_jobs_limit_bytes", "The limit of that size: --max-jobs-mib.", measures.jobs_bytes.max as f64)?;
        self.one("chrono_flow_open_runs", "Runs that have not ended, including runs that wait.", measures.open_runs as f64)?;
        self.one("chrono_flow_open_flows", "Flows and fan-outs that have not ended.", measures.open_flows as f64)?;
        self.one("chrono_flow_unrecorded_runs", "Ended runs that wait for the database.", runs.is as f64)?;
        self.one(
            "chrono_flow_unrecorded_runs_limit",
            "When this many ended runs wait for the database, nothing new starts.",
            runs.max as f64,
        )?;
        self.one("chrono_flow_unrecorded_changes_bytes", "The size of changes that wait for the database.", changes.is as f64)?;
        let help = "When changes of this size wait for the database, jobs can only be paused or deleted.";
        self.one("chrono_flow_unrecorded_changes_limit_bytes", help, changes.max as f64)
    }

    fn locks(&self, locks: &[LockInfo]) -> Registered {
        let by_lock = |name: &str, help: &str, value: fn(&LockInfo) -> usize| {
            self.by(name, help, "lock", locks.iter().map(|lock| (lock.name.as_str(), value(lock) as f64)))
        };
        by_lock("chrono_flow_lock_limit", "The max of the lock, for the cluster or for each worker.", |lock| lock.max as usize)?;
        by_lock("chrono_flow_lock_holders", "Runs that hold the lock.", |lock| lock.holders.len())?;
        by_lock("chrono_flow_lock_waiting", "Runs that wait for the lock.", |lock| lock.queue.len())
    }

    fn policies(&self, policies: &[PolicyInfo]) -> Registered {
        let by_folder = |name: &str, help: &str, value: fn(&PolicyInfo) -> Option<f64>| {
            self.by(name, help, "folder", policies.iter().filter_map(|it| Some((it.folder.as_str(), value(it)?))))
        };
        by_folder("chrono_flow_folder_runs", "Runs that count against runs_max of the folder.", |it| Some(it.runs? as f64))?;
        by_folder("chrono_flow_folder_runs_limit", "The runs_max of the folder.", |it| it.policy.runs_max.map(f64::from))?;
        by_folder("chrono_flow_folder_jobs", "Jobs in a folder with a policy.", |it| Some(it.jobs as f64))?;
        by_folder("chrono_flow_folder_jobs_limit", "The jobs_max of the folder.", |it| it.policy.jobs_max.map(f64::from))?;
        by_folder("chrono_flow_folder_timers", "Timers and deliveries in a folder with a policy.", |it| Some(it.timers as f64))?;
        by_folder("chrono_flow_folder_timers_limit", "The timers_max of the folder.", |it| it.policy.timers_max.map(f64::from))?;
        by_folder("chrono_flow_folder_workers", "Connected workers that the policy allows.", |it| Some(it.workers.as_ref()?.len() as f64))
    }

    fn timers(&self, context: &Context) -> Registered {
        let mut queues = context.engine.for_timers().timer_queues(None);
        let size = |queue: &TimerQueueView| (queue.timers + queue.deliveries) as f64;
        self.one("chrono_flow_timers", "Timers and deliveries that have not ended.", queues.iter().fold(0.0, |sum, it| sum + size(it)))?;
        if let Some(count) = context.engine.for_timers().timer_memory() {
            self.one(
                "chrono_flow_timers_remembered",
                "Ended timers, deliveries and requests that are kept to detect repeats.",
                count as f64,
            )?;
        }
        // The longest waits come first.
        queues.sort_by_key(|queue| queue.next_at.unwrap_or(UnixMs::MAX));
        queues.truncate(context.settings.metrics_jobs_max);
        let by_job = |name: &str, help: &str, value: &dyn Fn(&TimerQueueView) -> f64| {
            self.by(name, help, "job_name", queues.iter().map(|queue| (queue.job_name.as_str(), value(queue))))
        };
        let now = context.now_to_show();
        by_job("chrono_flow_job_timers", "The timers and deliveries of the job that have not ended.", &size)?;
        by_job("chrono_flow_job_timers_due", "Those that are due, and that no worker has got.", &|queue| queue.due as f64)?;
        let delay = |queue: &TimerQueueView| ms_to_secs_f64(queue.next_at.map_or(0, |at| now.since(at).max(0)));
        by_job("chrono_flow_job_timers_delay_seconds", "How long the first of those has been due.", &delay)
    }

    fn calendars(&self, measures: &Measures) -> Registered {
        let ends = measures.calendar_ends.iter().map(|(name, end)| (name.as_str(), ms_to_secs_f64(end.0)));
        self.by("chrono_flow_calendar_end_timestamp_seconds", "The end of the day in valid_until, in UTC.", "calendar", ends)?;
        let about = Opts::new("chrono_flow_backfill_instants", "The instants of the open backfills of a job, by state.");
        let gauges = GaugeVec::new(about, &["job_name", "state"])?;
        for it in &measures.backfills {
            let left = |state| if it.state == state { it.total.saturating_sub(it.succeeded + it.failed + it.open) } else { 0 };
            let (waiting, paused) = (left(BackfillState::Running), left(BackfillState::Paused));
            let counts = [("waiting", waiting), ("paused", paused), ("open", it.open), ("succeeded", it.succeeded), ("failed", it.failed)];
            counts.into_iter().for_each(|(state, count)| gauges.with_label_values(&[it.job_name.as_str(), state]).add(count as f64));
        }
        self.0.register(Box::new(gauges))
    }

    fn jobs(&self, measures: &Measures) -> Registered {
        let by_job = |name: &str, help: &str, value: &dyn Fn(&JobMeasures) -> Option<f64>| {
            let values = measures.of_jobs.iter().filter_map(|job| Some((job.name.as_str(), value(job)?)));
            self.by(name, help, "job_name", values)
        };
        let at = |at: Option<UnixMs>| at.map(|at| ms_to_secs_f64(at.0));
        let untold = if measures.is_leader { measures.jobs.saturating_sub(measures.of_jobs.len() as u64) } else { 0 };
        self.one("chrono_flow_jobs", "Jobs.", measures.jobs as f64)?;
        let help = "Jobs without metrics of their own, because of --metrics-jobs. Failing jobs always come first.";
        self.one("chrono_flow_jobs_without_metrics", help, untold as f64)?;
        let help =
            "Whether a scheduled run is late and no later one has started, or finish_by is missed. Only the leader has metrics of jobs.";
        by_job("chrono_flow_job_overdue", help, &|job| Some(f64::from(job.is_overdue)))?;
        by_job("chrono_flow_job_failures", "Failed occurrences since the last success.", &|job| Some(job.failures.into()))?;
        by_job("chrono_flow_job_last_success_timestamp_seconds", "When an occurrence was last done.", &|job| at(job.last_success_at))?;
        by_job("chrono_flow_job_next_run_timestamp_seconds", "When the job runs next.", &|job| at(job.next_run_at))
    }
}
