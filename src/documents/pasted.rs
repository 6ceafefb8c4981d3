//! Reads a text that a user has pasted into a page: documents, or the schedules of another program.
//!
//! The text is all there is. It has no path, so it can't name other files or imply a user, and the form names its time zone.

use std::path::PathBuf;

use sha2::{Digest, Sha256};

use chrono_flow_model::UnixMs;
use chrono_flow_model::input::encoding;
use chrono_flow_model::input::tree::Documents;
use chrono_flow_model::schedule::Schedule;

use super::import::{Import, Importer, Output, Source, Syntax, convert};
use super::settings::folder_path;

/// The limit for the text and its YAML together. Even if a browser escapes every byte, they fit into one request.
pub const TEXT_BYTES_MAX: usize = 300_000;
pub const DOCUMENTS_MAX: usize = 1_000;
/// The limit for a text after its aliases and variables are expanded.
const EXPANDED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The names of the two texts in positions, such as `text:12`.
pub const TEXT: &str = "text";
pub const YAML: &str = "YAML";

/// The name of each format in the form, its label, and its importer.
pub const FORMATS: &[(&str, &str, Option<Importer>)] = &[
    ("crontab", "A user’s crontab: crontab -l", Some(Importer::Crontab(None))),
    ("system", "A system crontab, with users", Some(Importer::Crontab(Some(true)))),
    ("documents", "Chrono-Flow’s YAML or JSON", None),
    ("systemd", "systemd timers: systemctl cat", Some(Importer::Systemd)),
    ("kubernetes", "Kubernetes CronJobs", Some(Importer::Kubernetes)),
    ("dkron", "Dkron jobs, as JSON", Some(Importer::Dkron)),
    ("cronicle", "A Cronicle export", Some(Importer::Cronicle)),
];

/// The fields of the form. Lines end with LF.
#[derive(Clone, Default)]
pub struct Pasted {
    pub format: String,
    pub text: String,
    /// These three apply only to the jobs of another program.
    pub time_zone: String,
    pub folder: String,
    pub is_paused: bool,
    /// The converted text. The user may have edited it.
    pub yaml: String,
    /// The hash of `yaml` before any edits. Empty if nothing was converted.
    pub converted: String,
}

/// The content of a pasted text.
pub struct Read {
    /// The form with the YAML that counts.
    pub pasted: Pasted,
    pub documents: Documents,
    pub import: Option<Output>,
    /// Edited YAML that no longer counts, because the user has changed its source too.
    pub replaced: Option<String>,
}

impl Pasted {
    pub fn importer(&self) -> Option<Importer> {
        FORMATS.iter().find(|(name, ..)| *name == self.format).and_then(|(.., importer)| *importer)
    }

    pub fn is_edited(&self) -> bool {
        !self.converted.is_empty() && hash([&self.yaml]) != self.converted
    }

    /// Fails if the text can't be read at all.
    pub fn read(mut self, now: UnixMs) -> Result<Read, String> {
        if !FORMATS.iter().any(|(name, ..)| *name == self.format) {
            return Err("the format is unknown. Choose one from the list".to_owned());
        }
        if self.text.trim().is_empty() {
            return Err("the text is empty. Paste a crontab or documents".to_owned());
        }
        check_size(&self.text, "")?;
        let is_documents = self.text.lines().any(|line| ["name: ", "- name: "].iter().any(|start| line.starts_with(start)));
        if is_documents && matches!(self.importer(), Some(Importer::Crontab(_))) {
            return Err("this looks like YAML, not like a crontab. Choose the format “Chrono-Flow’s YAML or JSON”".to_owned());
        }
        let text = encoding::document(self.text.as_bytes()).map_err(|why| format!("the text can't be read: {why}"))?;
        let source = Source { path: TEXT.to_owned(), full_path: PathBuf::new(), text };
        let import = self.importer().map(|importer| self.convert(importer, source, now)).transpose()?;
        let (yaml, mut replaced) = (import.as_ref().map_or("", |import| &import.text), None);
        let converted = if yaml.is_empty() { String::new() } else { hash([yaml]) };
        if converted != self.converted {
            replaced = self.is_edited().then(|| self.yaml.clone());
            (self.yaml, self.converted) = (yaml.to_owned(), converted);
        }
        check_size(&self.text, &self.yaml)?;
        let mut documents = Documents::within(EXPANDED_BYTES_MAX);
        match &import {
            None => documents.add(TEXT, &self.text),
            Some(import) if import.count > 0 => documents.add(YAML, &self.yaml),
            Some(_) => {}
        }
        if documents.read.len() > DOCUMENTS_MAX {
            return Err(too_large(&format!("{} documents; allowed: {DOCUMENTS_MAX}", documents.read.len())));
        }
        Ok(Read { pasted: self, documents, import, replaced })
    }

    fn convert(&self, importer: Importer, source: Source, now: UnixMs) -> Result<Output, String> {
        if self.time_zone.is_empty() {
            return Err(
                "the time zone is missing. Name the zone of the machine that runs these jobs now, such as `Europe/Berlin`".to_owned()
            );
        }
        let schedule = Schedule::parse("@daily", Some(&self.time_zone), 0, now).map_err(|error| error.to_string())?;
        let folder = Some(&self.folder).filter(|folder| !folder.is_empty()).map(|folder| folder_path(folder, "folder"));
        let folder = folder.transpose().map_err(|misfit| misfit.to_string())?;
        let mut import = Import::within(EXPANDED_BYTES_MAX);
        importer.read(vec![source], &mut (), schedule.zone_name(), &mut import);
        if import.jobs.len() > DOCUMENTS_MAX {
            return Err(too_large(&format!("{} jobs; allowed: {DOCUMENTS_MAX}", import.jobs.len())));
        }
        import.jobs.iter_mut().filter(|_| self.is_paused).for_each(|job| job.set("is_enabled", false));
        Ok(convert(import, folder.as_deref(), Syntax::BareYaml, now))
    }
}

/// The size of a text in a form, where each line ends with CRLF.
pub fn sent_bytes(text: &str) -> usize {
    text.len() + text.matches('\n').count()
}

fn check_size(text: &str, yaml: &str) -> Result<(), String> {
    let (bytes, with) = (sent_bytes(text) + sent_bytes(yaml), if yaml.is_empty() { "" } else { " together with its YAML" });
    if bytes > TEXT_BYTES_MAX { Err(too_large(&format!("{bytes} bytes{with}; allowed: {TEXT_BYTES_MAX}"))) } else { Ok(()) }
}

fn too_large(size: &str) -> String {
    format!("the text is too large for this page: it has {size}. Split it, or use `chrono-flow import` and `chrono-flow apply`")
}

pub fn hash(parts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    hex::encode(parts.into_iter().fold(Sha256::new(), |hash, part| hash.chain_update(Sha256::digest(part.as_ref()))).finalize())
}
