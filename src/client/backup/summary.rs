//! Describes a backup, for people and for programs.

use indicatif::HumanBytes;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::screen::Screen;
use chrono_flow_api::backup::{Contents, Head};
use chrono_flow_model::version::with_commit;

/// Without the secret.
pub fn json(head: &Head, contents: &Contents) -> Value {
    let Head { created_at, version, git_commit, has_output, .. } = head;
    json!({"created_at": created_at, "version": version, "git_commit": git_commit, "has_output": has_output, "contents": contents})
}

pub fn show(screen: &Screen, head: &Head, contents: &Contents) -> Result<(), Failure> {
    screen.details(&[
        ("made", screen.when(head.created_at)),
        ("version", with_commit(Some(&head.version), head.git_commit.as_deref())),
        ("jobs", contents.jobs.to_string()),
        ("revisions", contents.revisions.to_string()),
        ("timers", contents.timers.to_string()),
        ("runs", contents.runs.to_string()),
        ("output", if head.has_output { HumanBytes(contents.output_bytes as u64).to_string() } else { "left out".to_owned() }),
        ("audit records", contents.audit_records.to_string()),
    ])?;
    screen.line("")
}
