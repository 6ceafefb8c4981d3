//! Describes a backup, for people and for programs.

use indicatif::HumanBytes;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::screen::Screen;
use chrono_flow_api::backup::{Contents, Head};

/// Without the secret.
pub fn json(head: &Head, contents: &Contents) -> Value {
    json!({"created_at": head.created_at, "version": head.version, "has_output": head.has_output, "contents": contents})
}

pub fn show(screen: &Screen, head: &Head, contents: &Contents) -> Result<(), Failure> {
    screen.details(&[
        ("made", screen.when(head.created_at)),
        ("version", head.version.clone()),
        ("jobs", contents.jobs.to_string()),
        ("revisions", contents.revisions.to_string()),
        ("runs", contents.runs.to_string()),
        ("output", if head.has_output { HumanBytes(contents.output_bytes as u64).to_string() } else { "left out".to_owned() }),
        ("audit records", contents.audit_records.to_string()),
    ])?;
    screen.line("")
}
