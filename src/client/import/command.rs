//! Runs an import: gives the input to the importer, and prints the result.

use jiff::tz::TimeZone;

use crate::cli::client::ImportCommand;
use crate::client::failure::{Failure, Outcome};
use crate::client::screen::Screen;
use crate::schedule::Schedule;

use super::carried::{Import, Source};
use super::input::{Input, Wanted};
use super::output::print;
use super::records::{cronicle, dkron, kubernetes};
use super::{crontab, systemd};

const CRONTABS: Wanted = Wanted { is_read: crontab::is_read, otherwise: "Debian's cron ignores files with such a name" };
const TIMERS: Wanted = Wanted { is_read: |name| name.ends_with(".timer"), otherwise: "it is not a timer, and no timer uses it" };
const DATA: Wanted = Wanted {
    is_read: |name| [".yaml", ".yml", ".json"].iter().any(|ending| name.to_ascii_lowercase().ends_with(ending)),
    otherwise: "its name doesn't end in .yaml, .yml or .json",
};
const ALL: Wanted = Wanted { is_read: |_| true, otherwise: "" };

/// The time zone of this machine, which its schedules use.
fn local_zone() -> String {
    TimeZone::system().iana_name().unwrap_or("UTC").to_owned()
}

pub fn run(screen: &Screen, command: ImportCommand) -> Outcome {
    let (from, wanted) = match &command {
        ImportCommand::Crontab { from, .. } => (from, CRONTABS),
        ImportCommand::Systemd { from } => (from, TIMERS),
        ImportCommand::Kubernetes { from } | ImportCommand::Dkron { from } => (from, DATA),
        ImportCommand::Cronicle { from } => (from, ALL),
    };
    if let Some(zone) = &from.time_zone {
        Schedule::parse("@daily", Some(zone), 0, screen.now).map_err(|error| Failure::Usage(format!("--time-zone: {error}")))?;
    }
    let is_in_utc = matches!(command, ImportCommand::Kubernetes { .. });
    let zone = &from.time_zone.clone().unwrap_or_else(|| if is_in_utc { "UTC".to_owned() } else { local_zone() });
    let (mut input, mut all) = (Input::new(), Import::default());
    let sources = match input.sources(&from.files, &wanted, &mut all) {
        // The output must tell `apply` about this failure too.
        Err(Failure::Failed(why)) => {
            all.fail("the input", why);
            return print(screen, all, None);
        }
        sources => sources?,
    };
    match command {
        ImportCommand::Crontab { system, .. } => each(sources, &mut all, |source, all| crontab::read(source, system, zone, all)),
        ImportCommand::Systemd { .. } => systemd::read(&sources, &mut input, zone, &mut all),
        ImportCommand::Kubernetes { .. } => each(sources, &mut all, |source, all| kubernetes::read(&source.path, &source.text, zone, all)),
        ImportCommand::Dkron { .. } => each(sources, &mut all, |source, all| dkron::read(&source.path, &source.text, zone, all)),
        ImportCommand::Cronicle { .. } => each(sources, &mut all, |source, all| cronicle::read(&source.path, &source.text, zone, all)),
    }
    input.report_skipped(&mut all);
    print(screen, all, from.folder.as_deref())
}

/// Converts each source. One without any result is reported: packages install crontabs with only comments, but an import needs a job.
fn each(sources: Vec<Source>, import: &mut Import, read: impl Fn(&Source, &mut Import)) {
    let results = |import: &Import| import.jobs.len() + import.lost.len() + import.failed.len();
    let mut idle = Vec::new();
    for source in sources {
        let before = results(import);
        read(&source, import);
        idle.extend((results(import) == before).then_some(source.path));
    }
    for path in idle {
        if import.jobs.is_empty() { import.fail(path, "it has no jobs") } else { import.lose(path, "it has no jobs") }
    }
}
