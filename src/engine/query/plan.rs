//! The plan for the next 24 hours: how many runs start in each minute, how many run at the same time if they take as long as usual, and
//! whether the workers have enough slots. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use crate::query::search::as_it_fires;
pub use chrono_flow_api::views::jobs::plan::{Peak, Plan, Shortage, Spread};
use chrono_flow_ledger::{Ledger, PackedJob};
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::rights::invitation;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::time::MINUTE_MS;
use chrono_flow_model::{Job, JobId, Overlap, UnixMs, WorkerInfo, WorkerState};

const MINUTES: usize = 1_440;
/// Approximate limit of fires to calculate for all jobs. For jobs that fire very often, the rest of the day is estimated from its
/// beginning.
const FIRES_MAX: usize = 20_000_000;
/// The assumed duration of a command that has not run yet.
const UNKNOWN_MS: u64 = 1_000;
/// Maximum number of groups of jobs that the same workers may run.
const GROUPS_MAX: usize = 50;
const PEAKS_MAX: usize = 5;
/// The minimum distance between two peaks.
const PEAK_MINUTES: usize = 30;
/// How many jobs a peak names.
const NAMES_MAX: usize = 10;
/// From this many jobs in one minute, the plan suggests to spread them.
const SPREAD_MIN: usize = 5;

/// Jobs that the same workers may run.
struct Group {
    /// The name of the first job.
    job: String,
    /// The slots of these workers.
    slots: u32,
    load: Load,
}

#[derive(Clone)]
struct Load {
    starts: Vec<u32>,
    at_once: Vec<u32>,
}

impl Load {
    fn new() -> Load {
        Load { starts: vec![0; MINUTES], at_once: vec![0; MINUTES] }
    }

    /// Adds the fires of one job.
    fn add(&mut self, job: &Job, fires: &JobFires, from: UnixMs, after: UnixMs, usual_ms: u64, fires_max: usize) {
        let took_ms = i64::try_from(usual_ms).unwrap_or(i64::MAX / 4).min(MINUTES as i64 * MINUTE_MS);
        let end = from + (MINUTES as i64 * MINUTE_MS - 1);
        // Counts runs that overlap, not runs that touch the same minute.
        let (mut covered, mut running, mut most) = (vec![0i32; MINUTES + 1], VecDeque::new(), 0);
        let (mut count, mut last, mut in_last) = (0, 0, 0);
        for at in fires.between(after, end).take(fires_max) {
            let minute = at.since(from) as usize / MINUTE_MS as usize;
            self.starts[minute] += 1;
            covered[minute] += 1;
            covered[((at.since(from) + took_ms) as usize / MINUTE_MS as usize + 1).min(MINUTES)] -= 1;
            running.push_back(at);
            while running.front().is_some_and(|first| at.since(*first) >= took_ms.max(1)) {
                running.pop_front();
            }
            most = most.max(running.len() as i32);
            in_last = if minute == last { in_last + 1 } else { 1 };
            (count, last) = (count + 1, minute);
        }
        let most = if job.spec.overlap == Overlap::Allow { most } else { most.min(1) };
        let width = job.spec.fan_out.and_then(|fan_out| Some(fan_out.shards?.min(fan_out.parallel_max.unwrap_or(u32::MAX)))).unwrap_or(1);
        let mut now = 0;
        for (minute, change) in covered.iter().take(MINUTES).enumerate() {
            now += change;
            self.at_once[minute] = self.at_once[minute].saturating_add(now.clamp(0, most) as u32 * width);
        }
        if count == fires_max {
            // Estimates the rest of the day from its beginning.
            let each = count.div_ceil(last + 1) as u32;
            self.starts[last] += each.saturating_sub(in_last);
            for minute in last + 1..MINUTES {
                self.starts[minute] += each;
                self.at_once[minute] = self.at_once[minute].saturating_add(most as u32 * width);
            }
        }
    }

    fn fullest(&self) -> (usize, u32) {
        let place = (0..MINUTES).max_by_key(|minute| (self.at_once[*minute], std::cmp::Reverse(*minute))).unwrap_or(0);
        (place, self.at_once[place])
    }
}

/// Creates the plan from all jobs. `usual_ms` has the usual durations of their commands.
pub fn plan(ledger: &Ledger, usual_ms: &HashMap<JobId, u64>, workers: &[WorkerInfo], now: UnixMs) -> Plan {
    let from = UnixMs(now.0.div_euclid(MINUTE_MS) * MINUTE_MS);
    let enabled = || ledger.jobs_after(JobId(i64::MIN)).filter(|job| job.head().is_enabled);
    let fires_max = (FIRES_MAX / enabled().count().max(1)).clamp(MINUTES, 86_400);
    let ready = || workers.iter().filter(|worker| worker.state == WorkerState::Ready);
    let sessions = BTreeMap::from_iter(ledger.sessions().map(|session| (&session.worker, session)));
    let slots = |job: &Job| -> u32 {
        let suits = ledger.workers().suits(&job.spec);
        ready()
            .filter(|worker| worker.matches(&job.spec) && invitation::allow(&worker.folders, &job.spec.name))
            .filter(|worker| sessions.get(&worker.id).is_none_or(|session| suits(session)))
            .map(|worker| worker.slots)
            .sum()
    };
    let folders: BTreeSet<&str> =
        ready().flat_map(|worker| &worker.folders).map(|folder| &**folder).chain(ledger.workers().folders_with_own_workers()).collect();
    let has_container_workers = ledger.workers().has_container_workers();
    // By labels, by the innermost folder that has workers of its own, and by `container`. They decide which workers may run a job.
    let mut groups: HashMap<_, Group> = HashMap::new();
    let mut all = Load::new();
    for packed in enabled() {
        let Some((job, fires, after)) = coming(ledger, packed, now) else { continue };
        let usual_ms = usual_ms.get(&job.id).copied().unwrap_or(UNKNOWN_MS);
        all.add(&job, &fires, from, after, usual_ms, fires_max);
        if job.spec.worker_selector.is_empty() && folders.is_empty() && job.spec.container.is_none() && !has_container_workers {
            continue;
        }
        let folder = folders_of(&job.spec.name).find(|folder| folders.contains(*folder));
        let key = (job.spec.worker_selector.clone(), folder.map(str::to_owned), job.spec.container.is_some());
        if groups.len() < GROUPS_MAX || groups.contains_key(&key) {
            let new = || Group { job: job.spec.name.to_string(), slots: slots(&job), load: Load::new() };
            groups.entry(key).or_insert_with(new).load.add(&job, &fires, from, after, usual_ms, fires_max);
        }
    }
    let minute = |place: usize| from + place as i64 * MINUTE_MS;
    let mut shortages: Vec<Shortage> = groups
        .into_iter()
        .map(|((labels, ..), Group { job, slots, load })| (labels, job, slots, load.fullest()))
        .filter(|(_, _, slots, (_, at_once))| at_once > slots)
        .map(|(labels, job, slots, (place, at_once))| Shortage { labels, job, at: minute(place), at_once, slots })
        .collect();
    shortages.sort_by_key(|shortage| (shortage.at, shortage.labels.clone(), shortage.job.clone()));
    let peaks = peaks(&all).into_iter().map(|place| peak(ledger, &all, now, place, minute(place))).collect();
    let due = all.starts.iter().map(|count| u64::from(*count)).sum();
    let slots: u32 = ready().map(|worker| worker.slots).sum();
    Plan { from, due, starts: all.starts, at_once: all.at_once, slots, peaks, shortages }
}

/// A job with its fires after `now`. None if its folder is paused without an end.
fn coming(ledger: &Ledger, packed: &PackedJob, now: UnixMs) -> Option<(Job, JobFires, UnixMs)> {
    let job = as_it_fires(ledger, packed);
    let after = match ledger.paused_until(&job.spec.name) {
        Some(UnixMs::MAX) => return None,
        Some(until) => now.max(until - 1),
        None => now,
    };
    let fires = ledger.agenda(&job, JobFires::of(&job).ok()?).due_between(now, now + MINUTES as i64 * MINUTE_MS);
    Some((job, fires, after))
}

/// The fullest minutes, at a minimum distance, if they stand out.
fn peaks(load: &Load) -> Vec<usize> {
    let sum: u64 = load.at_once.iter().map(|count| u64::from(*count)).sum();
    let stands_out = |minute: &usize| u64::from(load.at_once[*minute]) * MINUTES as u64 * 4 > sum * 5;
    let mut minutes: Vec<usize> = (0..MINUTES).filter(|minute| load.starts[*minute] > 0 && stands_out(minute)).collect();
    minutes.sort_by_key(|minute| (std::cmp::Reverse(load.at_once[*minute]), *minute));
    let mut peaks: Vec<usize> = Vec::new();
    for minute in minutes {
        if peaks.len() == PEAKS_MAX {
            break;
        }
        if peaks.iter().all(|peak| peak.abs_diff(minute) >= PEAK_MINUTES) {
            peaks.push(minute);
        }
    }
    peaks
}

/// The jobs that start in a minute, and whether they could be spread over the hour.
fn peak(ledger: &Ledger, load: &Load, now: UnixMs, place: usize, at: UnixMs) -> Peak {
    let (mut jobs, mut names, mut fixed, mut schedule) = (0, Vec::new(), 0u32, String::new());
    for packed in ledger.jobs_after(JobId(i64::MIN)).filter(|job| job.head().is_enabled) {
        chrono_flow_model::budget::spend();
        let Some((job, fires, after)) = coming(ledger, packed, now) else { continue };
        if fires.next_after(after.max(at - 1)).is_none_or(|next| next >= at + MINUTE_MS) {
            continue;
        }
        jobs += 1;
        if names.len() < NAMES_MAX {
            names.push(job.spec.name.to_string());
        }
        if let Some(hashed) = job.spec.schedule.as_deref().and_then(with_hash) {
            fixed += 1;
            schedule = if schedule.is_empty() { hashed } else { schedule };
        }
    }
    let hour = place..(place + 60).min(MINUTES);
    let spread = (fixed as usize >= SPREAD_MIN).then(|| {
        let others = hour.clone().skip(1).map(|minute| load.at_once[minute]).max().unwrap_or(0);
        let at_once = load.at_once[place].saturating_sub(fixed).max(others) + fixed.div_ceil(60);
        Spread { jobs: fixed, schedule, at_once }
    });
    let spread = spread.filter(|spread| spread.at_once < load.at_once[place]);
    Peak { at, at_once: load.at_once[place], jobs, names, spread }
}

/// The schedule with `H` in place of its minute. None if it does not name exactly one minute.
fn with_hash(schedule: &str) -> Option<String> {
    let fields: Vec<&str> = schedule.split_whitespace().collect();
    match fields[..] {
        _ if chrono_flow_model::jobs::spec_text::has_separators(schedule) => None,
        ["@daily" | "@midnight"] => Some("H 0 * * *".to_owned()),
        ["@hourly"] => Some("H * * * *".to_owned()),
        [minute, ref rest @ ..] if rest.len() == 4 && minute.parse::<u8>().is_ok() => Some(format!("H {}", rest.join(" "))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_ledger::{Begin, Command, Definition, Import, Imported};
    use chrono_flow_model::{ClusterId, JobSpec, WorkerId};

    const HOUR: usize = 60;

    fn ledger(specs: Vec<JobSpec>) -> Ledger {
        let imported = |(place, spec): (usize, JobSpec)| {
            let (at, definition) = (UnixMs(0), Definition::of(&spec, None).unwrap());
            Imported { id: JobId(place as i64 + 1), revision: 1, created_at: at, updated_at: at, effective_from: at, definition }
        };
        let begin = Some(Begin { next_job: 100, watermark: UnixMs(0) });
        let jobs = specs.into_iter().enumerate().map(imported).collect();
        let mut ledger = Ledger::default();
        let found = Command::Found { cluster: ClusterId(uuid::Uuid::nil()), number: 1 };
        ledger.apply(1, vec![found, Command::Import(Import { after: JobId(0), up_to: JobId(99), jobs, begin })], &mut Vec::new());
        ledger
    }

    fn worker(slots: u32, labels: &[(&str, &str)]) -> WorkerInfo {
        let labels = labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        WorkerInfo { labels, slots, ..WorkerInfo::named(WorkerId("w".into()), WorkerState::Ready) }
    }

    #[test]
    fn commands_that_overlap_run_at_once_and_others_do_not() {
        let mut alone = JobSpec::new("alone", "* * * * *", "true");
        alone.overlap = Overlap::Skip;
        let specs = vec![
            JobSpec::new("often", "* * * * * *", "true"),
            JobSpec::new("long", "0 2 * * *", "true"),
            JobSpec::new("slow", "*/30 * * * *", "true"),
            alone,
        ];
        let usual = HashMap::from([(JobId(1), 10), (JobId(2), 90 * 60_000), (JobId(3), 45 * 60_000), (JobId(4), 600_000)]);
        let plan = plan(&ledger(specs), &usual, &[worker(3, &[])], UnixMs(1));
        assert_eq!(plan.starts[1], 61, "each second, and each minute");
        assert_eq!(plan.at_once[1], 2, "one after the other each");
        assert_eq!(plan.at_once[HOUR + 31], 4, "from 0:30 and 1:00 both of the slow ones");
        assert_eq!((plan.at_once[2 * HOUR + 5], plan.at_once[4 * HOUR]), (5, 4));
        assert_eq!((plan.from, plan.slots, plan.peaks[0].at), (UnixMs(0), 3, UnixMs(2 * 3_600_000)));
    }

    #[test]
    fn the_load_of_a_very_frequent_job_is_extrapolated() {
        let (mut load, ledger) = (Load::new(), ledger(vec![JobSpec::new("often", "* * * * * *", "true")]));
        let job = ledger.job(JobId(1)).unwrap();
        load.add(&job, &JobFires::of(&job).unwrap(), UnixMs(0), UnixMs(-1), 10, 6_000);
        assert_eq!((load.starts[0], load.starts[99], load.starts[100], load.starts[MINUTES - 1]), (59, 60, 60, 60));
        assert!(load.at_once.iter().all(|count| *count == 1));
    }

    #[test]
    fn a_peak_names_its_jobs_and_what_would_help() {
        let nightly = |number| JobSpec::new(&format!("n{number}"), "0 2 * * *", "true");
        let specs = (0..20).map(nightly).chain([JobSpec::new("other", "@every 7h", "true")]).collect();
        let plan = plan(&ledger(specs), &HashMap::new(), &[worker(10, &[])], UnixMs(1));
        let peak = &plan.peaks[0];
        assert_eq!((peak.at.0 / 3_600_000, peak.at_once, peak.jobs, peak.names.len()), (2, 20, 20, NAMES_MAX));
        assert_eq!(peak.spread, Some(Spread { jobs: 20, schedule: "H 2 * * *".into(), at_once: 1 }));
        assert!(plan.peaks[1..].iter().all(|peak| peak.spread.is_none()));
    }

    #[test]
    fn labels_that_too_few_workers_have_are_a_shortage() {
        let job = |name: &str, label: &str| {
            let mut spec = JobSpec::new(name, "0 3 * * *", "true");
            spec.worker_selector = [("gpu".to_owned(), label.to_owned())].into();
            spec
        };
        let specs = vec![job("a", "small"), job("b", "small"), job("c", "none"), job("d", "big")];
        let workers = [worker(1, &[("gpu", "small")]), worker(1, &[("gpu", "big")])];
        let plan = plan(&ledger(specs), &HashMap::new(), &workers, UnixMs(1));
        let short: Vec<_> = plan.shortages.iter().map(|short| (short.labels["gpu"].as_str(), short.at_once, short.slots)).collect();
        assert_eq!(short, [("none", 1, 0), ("small", 2, 1)]);
    }

    #[test]
    fn slots_of_workers_for_other_folders_do_not_count() {
        let nightly = |name: &str| JobSpec::new(name, "0 3 * * *", "true");
        let ledger = ledger(["a/x", "a/b/x", "a/b/y", "c/x", "x"].map(nightly).into());
        let only = |slots, folder: &str| WorkerInfo { folders: vec![folder.into()], ..worker(slots, &[]) };
        let short = |workers: &[WorkerInfo]| -> Vec<(String, u32, u32)> {
            let plan = plan(&ledger, &HashMap::new(), workers, UnixMs(1));
            assert_eq!(plan.slots, workers.iter().map(|worker| worker.slots).sum::<u32>());
            plan.shortages.into_iter().map(|short| (short.job, short.at_once, short.slots)).collect()
        };
        assert!(short(&[worker(1, &[])]).is_empty(), "if every worker runs all jobs, `slots` says enough");
        assert_eq!(short(&[only(9, "a"), worker(1, &[])]), [("c/x".to_owned(), 2, 1)]);
        assert_eq!(short(&[only(1, "a"), only(9, "c")]), [("a/x".to_owned(), 3, 1), ("x".to_owned(), 1, 0)]);
        let with_subfolder = short(&[only(1, "a"), only(1, "a/b"), only(9, "c")]);
        assert_eq!(with_subfolder, [("x".to_owned(), 1, 0)], "both workers run the jobs in a/b");
    }

    #[test]
    fn only_schedules_that_name_one_minute_can_be_spread() {
        for (schedule, hashed) in [
            ("0 2 * * *", Some("H 2 * * *")),
            ("30  4 1 * MON", Some("H 4 1 * MON")),
            ("@daily", Some("H 0 * * *")),
            ("*/5 * * * *", None),
            ("0 0 2 * * *", None),
            ("@every 5m", None),
            ("0 2 * * *;@hourly", None),
            ("", None),
        ] {
            assert_eq!(with_hash(schedule).as_deref(), hashed, "{schedule}");
        }
    }
}
