//! The errors of client commands, with their messages and exit codes.

use std::fmt;
use std::io;

use serde_json::Value;

use chrono_flow_api::views::problem::ProblemView;
use chrono_flow_model::text::{is_deceptive, visible};
use chrono_flow_model::{ErrorCode, JobId, On};

/// How much of a schedule is shown above the marker for an error.
const SHOWN_CHARS_MAX: usize = 1_100;

/// The exit code of a command without an error: 0, or 1 if the run that it waited for has failed.
pub type Outcome = Result<u8, Failure>;

#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum Failure {
    /// The command line is invalid.
    #[error("{0}")]
    Usage(String),
    /// The command failed locally.
    #[error("{0}")]
    Failed(String),
    /// The server has refused the request.
    #[error("{0}")]
    Refused(Box<Problem>),
    /// No server could be reached.
    #[error("{0}")]
    Unreachable(String),
    /// The result was shown, but is incomplete.
    #[error("{0}")]
    Incomplete(String),
    /// The reader of the output has closed the pipe.
    #[error("the output was closed")]
    Closed,
}

impl Failure {
    /// A response that can't be read.
    pub fn of_response(error: serde_json::Error) -> Failure {
        Failure::Failed(match error.is_data() {
            true => {
                format!("the server's response has an unexpected form: {error}. Check --server, or use the client of that server's version")
            }
            false => format!("the server's response is not valid JSON: {error}"),
        })
    }

    pub fn exit_code(&self) -> u8 {
        match self {
            Failure::Closed => 0,
            Failure::Failed(_) => 1,
            Failure::Refused(problem) => {
                if problem.status == 503 {
                    3
                } else {
                    1
                }
            }
            Failure::Usage(_) => 2,
            Failure::Unreachable(_) | Failure::Incomplete(_) => 3,
        }
    }

    /// Whether the server returned this error code.
    pub fn is(&self, code: ErrorCode) -> bool {
        matches!(self, Failure::Refused(problem) if problem.is(code))
    }

    /// Whether the server has named this field of the request as the cause.
    pub fn is_about(&self, field: &str) -> bool {
        matches!(self, Failure::Refused(problem) if problem.place.as_deref() == Some(field))
    }

    /// For a route or a parameter that older servers lack.
    pub fn or_server_is_older(self) -> Failure {
        if self.is(ErrorCode::NoSuchPath) || self.is(ErrorCode::UnknownParameter) {
            return Failure::Failed("the server is too old for this command. Upgrade it".to_owned());
        }
        self
    }

    /// Whether a retry may help.
    pub fn is_retryable(&self) -> bool {
        self.exit_code() == 3
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        if error.kind() == io::ErrorKind::BrokenPipe {
            Failure::Closed
        } else {
            Failure::Failed(format!("can't write the output: {error}"))
        }
    }
}

/// An error from the server (`application/problem+json`).
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Problem {
    pub status: u16,
    /// A newer server can send a code that is no [`ErrorCode`].
    pub code: String,
    detail: String,
    /// The wrong field or parameter.
    place: Option<String>,
    job_id: Option<JobId>,
    pointer: Option<Pointer>,
    /// The existing name that is most similar to a name that was not found.
    pub nearest: Option<String>,
    /// The command to use instead, if the name that was not found is that of a folder.
    pub for_folder: Option<String>,
    /// The jobs that name the object which was not deleted.
    pub named_by: Vec<String>,
    /// The plans of a repair that a doubt has stopped.
    pub occurrences: Vec<Value>,
}

/// The position of an error in a text.
#[derive(Clone, PartialEq, Debug)]
pub struct Pointer {
    pub text: String,
    /// In characters, from 1.
    pub column: usize,
    pub length: usize,
}

/// `--after a:failed` names the job `a:failed`, but probably means `a:failure`.
fn edge_meant(place: &str, sent: &Value) -> Option<String> {
    let (field, index) = place.strip_suffix(']')?.split_once('[')?;
    let (job, end) = sent[field][index.parse::<usize>().ok()?].as_str()?.rsplit_once(':')?;
    let shared = |on: &&str| on.bytes().zip(end.bytes()).take_while(|(one, other)| one == other).count();
    On::ALL.map(On::name).into_iter().max_by_key(shared).filter(|on| *on != end && shared(on) >= 4).map(|on| format!("{job}:{on}"))
}

impl Problem {
    /// Parses an error response. `sent` is the body of the request, which contains the wrong field.
    pub fn read(status: u16, body: &str, sent: Option<&Value>) -> Problem {
        let ProblemView { code, detail, members, .. } = serde_json::from_str(body).unwrap_or_default();
        let whole: Value = serde_json::from_str(body).unwrap_or_default();
        let text = |text: &str| (!text.is_empty()).then(|| visible(text).into_owned());
        let place = members.field.or(members.parameter).map(|place| visible(&place).into_owned());
        let source = place.as_ref().and_then(|place| sent?[place.as_str()].as_str());
        let length = members.length.unwrap_or(1);
        let pointer = source.zip(members.column).map(|(text, column)| Pointer { text: text.to_owned(), column, length });
        let nearest = match (&place, sent) {
            (Some(place), Some(sent)) if code == ErrorCode::NoSuchParent.name() => edge_meant(place, sent),
            _ => None,
        };
        let shown = match body.trim() {
            "" => "the server gave no reason".to_owned(),
            page if page.starts_with('<') => "the response is a web page, perhaps from a proxy. Check --server".to_owned(),
            text => text.chars().take(200).collect(),
        };
        Problem {
            status,
            code: text(&code).unwrap_or_else(|| format!("HTTP {status}")),
            detail: text(&detail).unwrap_or(shown),
            place,
            job_id: members.job_id,
            pointer,
            nearest,
            for_folder: None,
            named_by: members.named_by.unwrap_or_default(),
            occurrences: whole["occurrences"].as_array().cloned().unwrap_or_default(),
        }
    }

    /// An error in a schedule that was found locally.
    pub fn of_schedule(error: &chrono_flow_model::schedule::ScheduleError, text: &str) -> Problem {
        Problem {
            status: ErrorCode::InvalidSchedule.status(),
            code: ErrorCode::InvalidSchedule.name().to_owned(),
            detail: error.to_string(),
            place: Some(error.property().to_owned()),
            pointer: Some(Pointer { text: text.to_owned(), column: error.column(), length: error.length() }),
            ..Problem::default()
        }
    }

    pub fn is(&self, code: ErrorCode) -> bool {
        self.code == code.name()
    }

    fn hint(&self) -> Option<String> {
        if let Some(command) = &self.for_folder {
            return Some(format!("it is a folder: did you mean `chrono-flow {command}`?"));
        }
        if let Some(name) = &self.nearest {
            return Some(format!("did you mean `{}`?", visible(name)));
        }
        if self.is(ErrorCode::NameTaken) {
            return self.job_id.map(|id| format!("to see it, run `chrono-flow job show {id}`"));
        }
        match ErrorCode::from_name(&self.code).and_then(ErrorCode::hint_of_client) {
            Some(hint) => Some(hint.to_owned()),
            None if self.status == 503 => Some("try again later".to_owned()),
            None => None,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} [{}", self.detail, self.code)?;
        if let Some(place) = &self.place {
            write!(f, ", field {place}")?;
        }
        f.write_str("]")?;
        if let Some(hint) = self.hint() {
            write!(f, "; {hint}")?;
        }
        if let Some(pointer) = &self.pointer {
            write!(f, "\n{pointer}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Pointer {
    /// The text, with markers below the error.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Each character has the same width, so that the markers are in the right place.
        let plain = |c: char| if c == '\t' || is_deceptive(c) { ' ' } else { c };
        let text: String = self.text.chars().take(SHOWN_CHARS_MAX).map(plain).collect();
        let before = self.column.saturating_sub(1).min(SHOWN_CHARS_MAX);
        let carets = self.length.clamp(1, SHOWN_CHARS_MAX);
        write!(f, "  {text}\n  {}{}", " ".repeat(before), "^".repeat(carets))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_problem_is_a_sentence_with_its_code_and_a_caret_below_the_mistake() {
        let body = json!({"status": 422, "code": "invalid_schedule", "detail": "minute, column 1: found `61`", "field": "schedule", "column": 1,
            "length": 2});
        let problem = Problem::read(422, &body.to_string(), Some(&json!({"schedule": "61 * * * *"})));
        assert_eq!(problem.to_string(), "minute, column 1: found `61` [invalid_schedule, field schedule]\n  61 * * * *\n  ^^");
        assert_eq!(Failure::Refused(Box::new(problem)).exit_code(), 1);
    }

    #[test]
    fn responses_without_a_problem_document_are_shown_unless_they_are_html() {
        assert_eq!(Problem::read(502, "bad gateway\n", None).to_string(), "bad gateway [HTTP 502]");
        assert_eq!(Problem::read(500, "", None).to_string(), "the server gave no reason [HTTP 500]");
        assert!(Problem::read(502, "\n<html>Bad", None).to_string().starts_with("the response is a web page"));
    }

    #[test]
    fn the_code_of_a_newer_server_is_shown_as_it_is() {
        let body = json!({"code": "moon_is_full", "detail": "not tonight"}).to_string();
        assert_eq!(Problem::read(409, &body, None).to_string(), "not tonight [moon_is_full]");
        assert_eq!(Problem::read(503, &body, None).to_string(), "not tonight [moon_is_full]; try again later");
    }

    #[test]
    fn exit_codes_show_whether_a_retry_may_help() {
        let refused = |status, code: &str| Failure::Refused(Box::new(Problem { status, code: code.into(), ..Problem::default() }));
        assert_eq!(refused(503, "no_leader").exit_code(), 3);
        assert_eq!(refused(404, "no_such_job").exit_code(), 1);
        assert_eq!(Failure::Unreachable(String::new()).exit_code(), 3);
        assert_eq!(Failure::Incomplete(String::new()).exit_code(), 3);
        assert_eq!(Failure::Usage(String::new()).exit_code(), 2);
        assert_eq!(Failure::from(io::Error::from(io::ErrorKind::BrokenPipe)).exit_code(), 0);
    }
}
