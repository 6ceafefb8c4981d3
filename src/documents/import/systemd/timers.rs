//! Makes the jobs of each timer. See systemd.timer(5).

use jiff::civil::date;
use jiff::tz::TimeZone;

use crate::import::carried::{Carried, Import, Source};
use crate::import::shell_words::quoted;
use crate::import::units::span_s;
use chrono_flow_model::schedule::Schedule;
use chrono_flow_model::{UnixMs, limits};

use super::calendar::{self, Calendar, Part};
use super::search::{Disk, Search};
use super::service::{self, SPAN};
use super::unit::Unit;

const SECTION: &str = "Timer";
/// These settings are one list: an empty one removes all.
const SCHEDULES: &[&str] = &["OnCalendar", "OnUnitActiveSec", "OnUnitInactiveSec", "OnBootSec", "OnStartupSec", "OnActiveSec"];
/// Maximum number of jobs for one timer. Each has a copy of the service.
const JOBS_MAX: usize = 100;

/// When a job runs.
enum Due {
    Calendar(Calendar, Part),
    EveryS(u64),
}

pub fn read(sources: &[Source], disk: &mut dyn Disk, zone: &str, import: &mut Import) {
    let mut search = Search::new(sources, disk, import);
    let timers = search.timers();
    for name in &timers {
        match search.load(name, None) {
            Ok(mut timer) => {
                read_timer(&mut timer, &mut search, zone, import);
                timer.report(import);
            }
            Err(why) => import.fail(name, why),
        }
    }
    search.report_unused(import);
    if timers.is_empty() && import.failed.is_empty() {
        import.fail("systemd", "there is no timer in the input");
    }
}

fn read_timer(timer: &mut Unit, search: &mut Search<'_>, zone: &str, import: &mut Import) {
    let schedules = schedules(timer, zone, import);
    let mut common = Carried::new(&timer.file.path, timer.name.trim_end_matches(".timer"));
    common.set("overlap", "skip");
    if schedules.len() > 1 {
        common.note("The timer needs several jobs. `overlap` applies to each job alone, and a time that two of them share runs twice.");
    }
    set_delay(timer, &mut common);
    let (is_persistent, description, name) = (timer.flag(SECTION, "Persistent"), timer.description(), started_by(timer));
    if schedules.is_empty() || timer.error.is_some() {
        return;
    }
    let mut service = match search.load(&name, Some(timer)) {
        Ok(service) => service,
        Err(why) => return import.fail(&timer.file.path, why),
    };
    // The service says what the job does. The timer often says only when.
    if let Some(description) = service.description().or(description) {
        common.set("description", description);
    }
    let conditions: Vec<String> = timer.conditions().chain(service.conditions()).collect();
    if !conditions.is_empty() {
        common.note(format!("systemd runs this job only if {}. Check this in the command.", conditions.join(" and ")));
    }
    service::convert(&mut service, &mut common);
    for due in schedules.into_iter().filter(|_| service.error.is_none()) {
        let mut job = common.clone();
        job.set("time_zone", zone);
        job.set("catch_up", "none");
        match due {
            Due::EveryS(seconds) => {
                job.set("schedule", format!("@every {seconds}s"));
                job.note("The interval counts from when the job is created, not from the previous run.");
            }
            Due::Calendar(calendar, part) => {
                set_calendar(&mut job, &calendar, &part, zone);
                if is_persistent {
                    // In systemd, a missed run starts even after a long time.
                    job.set("catch_up", "last");
                    job.set("catch_up_window_s", limits::CATCH_UP_WINDOW_S_MAX);
                }
            }
        }
        import.add(job);
    }
    service.report(import);
}

/// The name of the service that a timer starts.
fn started_by(timer: &mut Unit) -> String {
    let named = timer.list(SECTION, &["Unit"]);
    let Some((first, others)) = named.split_first() else { return format!("{}.service", timer.name.trim_end_matches(".timer")) };
    for other in others.iter().filter(|other| other.text() != first.text()) {
        timer.warn(other, format!("Unit={} is ignored, because systemd uses only the first `Unit`", other.text()));
    }
    let name = timer.resolve_fully(first);
    if !name.ends_with(".service") || name.contains('/') {
        timer.fail(first, format!("Unit={name} is not the name of a service, such as a.service"));
    }
    name
}

/// The schedule of each job of a timer. A setting that can't be converted doesn't stop the others.
fn schedules(timer: &mut Unit, zone: &str, import: &mut Import) -> Vec<Due> {
    let (mut schedules, settings) = (Vec::new(), timer.list(SECTION, SCHEDULES));
    if settings.is_empty() {
        import.fail(&timer.file.path, "it has no schedule, such as `OnCalendar` in [Timer]");
    }
    for setting in settings {
        let text = timer.resolve_fully(&setting);
        let found = match setting.name.as_str() {
            "OnCalendar" => calendar::parse(&text).map(|(mut calendar, parts)| {
                if parts.iter().any(|part| part.weekdays.is_some()) {
                    timer.warn(&setting, format!("no schedule can say OnCalendar={}, so the command checks the weekday", setting.text()));
                }
                calendar.zone.take_if(|named| named.eq_ignore_ascii_case(zone));
                parts.into_iter().for_each(|part| join(&mut schedules, &calendar, part));
            }),
            "OnUnitActiveSec" | "OnUnitInactiveSec" => {
                let seconds = span_s(&text).filter(|seconds| *seconds > 0);
                seconds.map(|seconds| schedules.push(Due::EveryS(seconds))).ok_or(format!("it is not {SPAN}"))
            }
            name => {
                timer.warn(&setting, format!("{name}: a cluster doesn't boot. Use a systemd unit on the machine instead"));
                continue;
            }
        };
        if let Err(why) = found {
            import.fail(setting.place(), format!("{}={}: {why}", setting.name, setting.text()));
        }
        if schedules.len() > JOBS_MAX {
            timer.fail(&setting, format!("the timer needs more than {JOBS_MAX} jobs. Split it"));
            break;
        }
    }
    schedules
}

/// Adds an expression to a job with the same zone, years and check of the weekday, if its schedule stays valid. Otherwise adds a job.
fn join(schedules: &mut Vec<Due>, calendar: &Calendar, part: Part) {
    for due in schedules.iter_mut() {
        let schedule = match due {
            Due::Calendar(other, Part { schedule, weekdays }) if other == calendar && *weekdays == part.weekdays => schedule,
            _ => continue,
        };
        let joined = format!("{schedule}; {}", part.schedule);
        if schedule.split("; ").any(|known| known == part.schedule) {
            return;
        } else if Schedule::parse(&joined, None, 0, UnixMs(0)).is_ok() {
            *schedule = joined;
            return;
        }
    }
    schedules.push(Due::Calendar(calendar.clone(), part));
}

fn set_delay(timer: &mut Unit, job: &mut Carried) {
    let is_fixed = timer.flag(SECTION, "FixedRandomDelay");
    if let Some(delay @ 1..) = timer.value(SECTION, &["RandomizedDelaySec"], SPAN, span_s) {
        job.set_at_most("jitter_s", delay, limits::JITTER_S_MAX);
        if is_fixed {
            job.note("With `FixedRandomDelay`, the delay is always the same. `jitter_s` chooses a new one for each run.");
        }
    }
}

fn set_calendar(job: &mut Carried, calendar: &Calendar, part: &Part, default_zone: &str) {
    let zone = calendar.zone.as_deref().unwrap_or(default_zone);
    job.set("schedule", part.schedule.as_str());
    job.set("time_zone", zone);
    for (field, year) in [("starts_at", calendar.first_year), ("ends_at", calendar.last_year.map(|year| year + 1))] {
        let start = year.and_then(|year| date(year, 1, 1).to_zoned(TimeZone::get(zone).ok()?).ok());
        if let Some(start) = start {
            job.set(field, UnixMs(start.timestamp().as_millisecond()).to_string());
        }
    }
    if let Some(weekdays) = &part.weekdays {
        let words = job.fields.remove("exec").and_then(|words| serde_json::from_value::<Vec<String>>(words).ok());
        let exec = words.map(|words| words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" "));
        let command = exec.as_deref().or_else(|| job.fields.get("command")?.as_str()).unwrap_or_default();
        let today = format!("weekday=$(TZ={} date -d \"$CHRONO_FLOW_SCHEDULED_AT\" +%w) || exit", quoted(zone));
        job.set("command", format!("{today}\ncase $weekday in [{weekdays}]) ;; *) exit 0 ;; esac\n{command}"));
        job.note("No schedule has both these dates and these weekdays. So on other weekdays (0 is Sunday), a run starts and does nothing.");
    }
}
