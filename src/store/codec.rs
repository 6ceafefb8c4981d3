//! The formats that all databases share: specifications as JSON, pages of output as postcard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use serde_json::{Map, Value};

use super::{OutputRecord, Result, StoreError, StoredOutput};
use chrono_flow_model::runs::image_digest::DIGEST_ENTRY;
use chrono_flow_model::runs::roll_back::ROLL_BACK_ENTRY;
use chrono_flow_model::secrets::{SecretSource, join_sources, split_sources};
use chrono_flow_model::{AuditRecord, JobId, JobRecord, Membership, OutputPart, Run, RunId, SpecText};
use chrono_flow_platform::os::lock::Locked;

/// The maximum size of an encoded page of output. Pages have about 1 MiB.
pub(super) const PAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// How many jobs with unreadable rows are logged.
const UNREADABLE_LOGGED_MAX: usize = 100;

/// The fields by which lists of jobs are filtered.
pub(super) struct Listed<'a> {
    pub(super) name: &'a str,
    pub(super) is_enabled: bool,
    /// The labels that are texts, as a JSON object.
    pub(super) labels: Map<String, Value>,
}

/// Extracts the fields from a specification in JSON. It uses only these fields, because a newer version may have written the rest.
pub(super) fn listed(spec: &Value) -> Listed<'_> {
    let labels = spec["labels"].as_object().into_iter().flatten().filter(|(_, value)| value.is_string());
    Listed {
        name: spec["name"].as_str().unwrap_or_default(),
        is_enabled: spec["is_enabled"].as_bool().unwrap_or(true),
        labels: labels.map(|(name, value)| (name.clone(), value.clone())).collect(),
    }
}

pub(super) fn encode_audit(record: &AuditRecord) -> Result<String> {
    serde_json::to_string(record).map_err(|error| StoreError::Internal(format!("a record of the audit can't be written: {error}")))
}

/// Decodes an audit record. If it can't be read, somebody has changed it. Then the result has its position, but no valid hash.
pub(super) fn decode_audit(ledger: u64, number: u64, text: &str) -> AuditRecord {
    let read = serde_json::from_str(text).ok().filter(|record: &AuditRecord| (record.ledger, record.number) == (ledger, number));
    read.unwrap_or_else(|| AuditRecord { ledger, number, action: "unreadable".into(), ..AuditRecord::default() })
}

/// The parameters of a run, the sources of its secrets, its image and whether it rolls back, as JSON. None if it has none of them.
pub(super) fn encode_parameters(run: &Run) -> Option<String> {
    let mut parameters = join_sources(run.parameters.clone(), &run.secrets);
    parameters.extend(run.image_digest.clone().map(|digest| (DIGEST_ENTRY.to_owned(), digest)));
    if run.rolls_back {
        parameters.insert(ROLL_BACK_ENTRY.to_owned(), String::new());
    }
    (!parameters.is_empty()).then(|| serde_json::json!(parameters).to_string())
}

type Parameters = BTreeMap<String, String>;

/// The reverse of `encode_parameters`. None if the text can't be read.
pub(super) fn decode_parameters(text: Option<String>) -> Option<(Parameters, Vec<SecretSource>, Option<String>, bool)> {
    let (mut parameters, secrets) = split_sources(text.map_or(Some(Parameters::new()), |text| serde_json::from_str(&text).ok())?);
    let image_digest = parameters.remove(DIGEST_ENTRY);
    let rolls_back = parameters.remove(ROLL_BACK_ENTRY).is_some();
    Some((parameters, secrets, image_digest, rolls_back))
}

pub(super) fn encode_flow(flow: &Membership) -> String {
    serde_json::to_string(flow).expect("it has only numbers and texts")
}

pub(super) fn decode_flow(text: Option<String>) -> serde_json::Result<Option<Box<Membership>>> {
    text.map(|text| serde_json::from_str(&text)).transpose()
}

/// A figure of the usage of a run. One that does not fit its column can't be true, and must not keep the run out of the history.
pub(super) fn encode_figure(figure: Option<u64>) -> Option<i64> {
    figure?.try_into().ok()
}

/// Returns the job if this version can read its specification.
pub(super) fn legible(job: JobRecord) -> std::result::Result<JobRecord, (JobId, String)> {
    match job.spec.as_ref().map(SpecText::read) {
        Some(Err(error)) => Err((job.id, format!("its specification can't be read: {error}"))),
        _ => Ok(job),
    }
}

/// The text of an error, without the part about the whole database.
pub(super) fn reason(error: StoreError) -> String {
    match error {
        StoreError::Internal(why) => why,
        other => other.to_string(),
    }
}

/// Logs once for each job that lists leave it out.
pub(super) fn note_unreadable(job: JobId, why: &str) {
    static NOTED: Mutex<BTreeSet<JobId>> = Mutex::new(BTreeSet::new());
    let mut noted = NOTED.locked();
    if noted.len() < UNREADABLE_LOGGED_MAX && noted.insert(job) {
        log::error!("lists don't contain job {job}, because its row in the database is not valid: {why}");
    }
}

/// Encodes the parts of a page. An error is permanent, and affects only this page.
pub(super) fn encode_page(page: &OutputRecord) -> std::result::Result<Vec<u8>, String> {
    let parts = postcard::to_vec(&page.parts).map_err(|error| error.to_string())?;
    if parts.len() > PAGE_BYTES_MAX {
        return Err(format!("a page of {} bytes; at most {PAGE_BYTES_MAX} can be written", parts.len()));
    }
    Ok(parts)
}

/// Collects parts from an offset on, up to `bytes_max` bytes. Cuts the first and the last part accordingly.
pub(super) struct OutputReader {
    run: RunId,
    offset: u64,
    room: usize,
    output: StoredOutput,
}

impl OutputReader {
    pub(super) fn new(run: RunId, offset: u64, bytes_max: u32) -> OutputReader {
        OutputReader { run, offset, room: (bytes_max as usize).max(1), output: StoredOutput::default() }
    }

    /// Adds the next page, which begins at `at`. Returns false if no more is needed.
    pub(super) fn take(&mut self, at: i64, page: &[u8]) -> Result<bool> {
        let parts: Vec<OutputPart> = postcard::from_bytes(page)
            .map_err(|error| StoreError::Internal(format!("run {}: its output at {at} can't be read: {error}", self.run)))?;
        for mut part in parts.into_iter().filter(|part| part.end() > self.offset && !part.bytes.is_empty()) {
            if self.room == 0 {
                self.output.has_more = true;
                return Ok(false);
            }
            if part.offset < self.offset {
                part.bytes.drain(..(self.offset - part.offset) as usize);
                part.offset = self.offset;
            }
            if part.bytes.len() > self.room {
                part.bytes.truncate(self.room);
                self.output.has_more = true;
            }
            self.room -= part.bytes.len();
            self.output.parts.push(part);
            if self.output.has_more {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn finish(self) -> StoredOutput {
        self.output
    }
}
