//! Runs an import: gives the input to the importer, and prints the result.

use jiff::tz::TimeZone;

use crate::cli::ImportCommand;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_documents::import::{Import, Importer, is_read_by_cron};
use chrono_flow_model::schedule::Schedule;

use super::input::{Input, Wanted};
use super::output::print;

const CRONTABS: Wanted = Wanted { is_read: is_read_by_cron, otherwise: "Debian's cron ignores files with such a name" };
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
    let mut template_dir = None;
    let (from, wanted, importer) = match &command {
        ImportCommand::Crontab { from, system } => (from, CRONTABS, Importer::Crontab(*system)),
        ImportCommand::Systemd { from } => (from, TIMERS, Importer::Systemd),
        ImportCommand::Kubernetes { from, pod_templates: None } => (from, DATA, Importer::Kubernetes),
        ImportCommand::Kubernetes { from, pod_templates: Some(dir) } => {
            template_dir = Some(dir.as_path());
            (from, DATA, Importer::KubernetesPods)
        }
        ImportCommand::Dkron { from } => (from, DATA, Importer::Dkron),
        ImportCommand::Cronicle { from } => (from, ALL, Importer::Cronicle),
    };
    if let Some(zone) = &from.time_zone {
        Schedule::parse("@daily", Some(zone), 0, screen.now).map_err(|error| Failure::Usage(format!("--time-zone: {error}")))?;
    }
    let is_in_utc = matches!(command, ImportCommand::Kubernetes { .. });
    let zone = &from.time_zone.clone().unwrap_or_else(|| if is_in_utc { "UTC".to_owned() } else { local_zone() });
    let (mut input, mut all) = (Input::new(), Import::default());
    let sources = match input.sources(&from.files, &wanted, importer, &mut all) {
        // The output must tell `apply` about this failure too.
        Err(Failure::Failed(why)) => {
            all.fail("the input", why);
            return print(screen, all, None, None);
        }
        sources => sources?,
    };
    importer.read(sources, &mut input, zone, &mut all);
    input.report_skipped(&mut all);
    if importer == Importer::Kubernetes && !all.jobs.is_empty() {
        note("note: to run these jobs as Pods, with their images, volumes and service accounts, add --pod-templates DIR");
    }
    print(screen, all, from.folder.as_deref(), template_dir)
}
