//! Invents jobs. Each function chooses one group of fields anew, and uses only those that the level of the cluster has.

use chrono_flow_ledger::Ledger;
use chrono_flow_model::level::{CALENDARS, FLOWS, OCCURRENCES};
use chrono_flow_model::{Edge, Event, FanOut, HttpRequest, JobSpec, Need, Notify, On, OnWorkerLost, Overlap, Retry, WhenClosed};

use crate::world::{self, FOLDERS, LOCKS, PARAMETERS, TARGETS, World};

/// The level of parameters, HTTP requests and notifications.
const NOTIFICATIONS: u32 = 3;

pub type Aspect = fn(&mut World, &Ledger, &mut JobSpec);

pub const ASPECTS: [Aspect; 10] = [overlap, retries, timing, action, parameters, notify, edges, fan_out, gates, placement];

pub fn name(world: &mut World) -> String {
    let own = format!("job-{}", world.dice.within(1..=20));
    match world.dice.maybe(70, &FOLDERS) {
        Some(folder) => format!("{folder}/{own}"),
        None => own,
    }
}

pub fn invent(world: &mut World, ledger: &Ledger) -> JobSpec {
    let mut spec = JobSpec { name: name(world).into(), command: Some("true".into()), ..JobSpec::default() };
    for aspect in ASPECTS {
        aspect(world, ledger, &mut spec);
    }
    spec
}

fn overlap(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    let mut strict = vec![Overlap::Skip, Overlap::QueueOne, Overlap::Replace];
    if ledger.level() >= NOTIFICATIONS {
        strict.push(Overlap::QueueAll);
        spec.queue_max = world.dice.pick(&[1, 100]);
    }
    spec.overlap = world.dice.maybe(world.style.overlaps, &strict).unwrap_or(Overlap::Allow);
}

fn retries(world: &mut World, _: &Ledger, spec: &mut JobSpec) {
    let max_attempts = world.dice.maybe(world.style.retries, &[2, 2, 3]).unwrap_or(1);
    spec.retry = Retry { max_attempts, backoff_s: world.dice.pick(&[0, 1, 5]), max_backoff_s: 20 };
    spec.on_worker_lost = world.dice.maybe(world.style.retries, &[OnWorkerLost::Retry]).unwrap_or(OnWorkerLost::Wait);
}

fn timing(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    spec.schedule = Some(world.dice.pick(&["0 6 * * *", "0 */6 * * *"]).into());
    spec.time_zone = world.dice.pick(&["UTC", "UTC", "Asia/Tokyo", "America/New_York"]).into();
    if ledger.level() < CALENDARS {
        return;
    }
    spec.calendar = world.dice.maybe(12, &world::CALENDARS).map(Into::into);
    spec.when_closed = WhenClosed::Skip;
    if spec.calendar.is_some() {
        spec.when_closed = world.dice.pick(&[WhenClosed::Skip, WhenClosed::Next, WhenClosed::Previous]);
    }
}

fn action(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    spec.command = Some("true".into());
    spec.http = None;
    if ledger.level() >= OCCURRENCES {
        spec.idle_exit_codes = Vec::from_iter(world.dice.maybe(25, &[3]));
    }
    if ledger.level() < NOTIFICATIONS || world.dice.chance(80) {
        return;
    }
    let mut request = HttpRequest { url: "https://example.com/".into(), ..HttpRequest::default() };
    if ledger.level() >= OCCURRENCES {
        request.final_status = Vec::from_iter(world.dice.maybe(50, &[404]));
        request.obey_retry_after = world.dice.chance(50);
    }
    spec.command = None;
    spec.http = Some(Box::new(request));
}

fn parameters(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    if ledger.level() < NOTIFICATIONS {
        return;
    }
    spec.parameters.clear();
    for name in world.dice.some_of(world.style.parameters, PARAMETERS) {
        spec.parameters.insert(name.into(), world.dice.maybe(70, &["0", "1"]).map(Into::into));
    }
}

fn notify(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    spec.notify = Notify::default();
    if ledger.level() >= NOTIFICATIONS && world.dice.chance(world.style.rules) {
        spec.notify = rule(world, ledger);
    }
}

/// The rule of a job, of a folder, or of all jobs.
pub fn rule(world: &mut World, ledger: &Ledger) -> Notify {
    const EVENTS: [Event; 6] = [Event::Failure, Event::Recovery, Event::Missed, Event::Late, Event::LongRunning, Event::Overdue];
    let dice = &mut world.dice;
    let mut notify = Notify {
        after_failures: dice.maybe(20, &[1, 2, 3]),
        late_after_s: dice.maybe(20, &[2, 60]),
        long_running_after_s: dice.maybe(20, &[2, 600]),
        overdue_after_s: dice.maybe(25, &[5, 600]),
        ..Notify::default()
    };
    if dice.chance(85) {
        notify.to = Some(dice.some_of(45, TARGETS.map(Into::into)));
    }
    if dice.chance(40) {
        notify.on = Some(dice.some_of(75, EVENTS));
    }
    if ledger.level() >= OCCURRENCES {
        notify.remind_after_s = dice.maybe(35, &[10, 600]);
        notify.finish_by = dice.maybe(25, &["07:00", "18:30"]).map(|time| time.parse().unwrap());
    }
    notify
}

fn edges(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    spec.after.clear();
    if ledger.level() < FLOWS || !world.dice.chance(world.style.steps) {
        return;
    }
    let Some(parent) = world.job(ledger).map(|job| job.head()) else { return };
    if ledger.level() >= OCCURRENCES && world.dice.chance(world.style.other_edges / 2) {
        // The ledger refuses a final step of any job but a root.
        let root = ledger.packed_job(world.root(ledger)).map_or(parent.name, |job| job.head().name);
        spec.after.push(Edge { job: root.into(), on: world.dice.pick(&[On::FlowFailure, On::FlowEnd]) });
        return;
    }
    let mut parents = vec![parent.name.to_owned()];
    if world.dice.chance(50) {
        let of_same_flow = ledger.job_flow(parent.id, world.now).steps.into_iter().filter_map(|step| step.job_name);
        parents.extend(world.dice.one_of(of_same_flow));
    } else if world.dice.chance(10) {
        parents.push(name(world));
    }
    parents.dedup();
    for parent in parents {
        let on = world.dice.maybe(world.style.other_edges, &[On::Failure, On::Done]).unwrap_or(On::Success);
        spec.after.push(Edge { job: parent.into(), on });
    }
}

fn fan_out(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    spec.fan_out = None;
    if ledger.level() < FLOWS || !world.dice.chance(world.style.fan_outs) {
        return;
    }
    let shards = world.dice.maybe(65, &[1, 2, 2, 3]);
    spec.fan_out = Some(FanOut {
        each_worker: shards.is_none(),
        shards,
        parallel_max: world.dice.maybe(30, &[1, 2]),
        failures_max: world.dice.maybe(30, &[0, 1]),
    });
    if world.dice.chance(1) {
        // This is more than a flow may have.
        spec.fan_out = Some(FanOut { shards: Some(1_000_000), ..FanOut::default() });
    }
}

fn gates(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    if ledger.level() < FLOWS {
        return;
    }
    spec.locks = world.dice.some_of(world.style.gates, LOCKS.map(Into::into));
    spec.priority = world.dice.maybe(20, &[-1, 5]).unwrap_or(0);
    spec.needs.clear();
    if !world.dice.chance(world.style.gates) {
        return;
    }
    let needed = match world.job(ledger) {
        Some(job) => job.head().name.to_owned(),
        None => name(world),
    };
    let is_by_due_time = ledger.level() >= OCCURRENCES && world.dice.chance(60);
    let within_s = if is_by_due_time { 0 } else { world.dice.pick(&[20, 3_600]) };
    spec.needs.push(Need { job: needed.into(), within_s });
}

fn placement(world: &mut World, ledger: &Ledger, spec: &mut JobSpec) {
    spec.worker_selector.clear();
    if world.dice.chance(15) {
        spec.worker_selector.insert("zone".into(), "east".into());
    }
    if ledger.level() >= OCCURRENCES {
        spec.same_worker = world.dice.chance(15);
        spec.user = world.dice.maybe(10, &["batch"]).map(Into::into);
    }
}
