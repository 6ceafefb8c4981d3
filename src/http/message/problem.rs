//! Errors as `application/problem+json` (RFC 9457). This is the only place that converts errors to HTTP.

use hyper::StatusCode;
use hyper::header::{ALLOW, HeaderName, HeaderValue, RETRY_AFTER};
use log::error;
use serde_json::json;

use chrono_flow_api::views::problem::{Members, ProblemView};
use chrono_flow_interface::{EngineError, FlowError};
use chrono_flow_model::schedule::ScheduleError;
use chrono_flow_model::{ErrorCode, Misfit};
use chrono_flow_store::StoreError;

/// After how many seconds a client may retry if there is no leader, or if a limit is reached.
const RETRY_SOON_S: u32 = 1;
/// After how many seconds a client may retry if the database is down.
const RETRY_STORE_S: u32 = 5;

/// An error response. `code` never changes. `detail` is a sentence for people.
#[derive(Clone, PartialEq, Debug)]
pub struct Problem {
    pub status: StatusCode,
    pub code: &'static str,
    pub detail: String,
    pub members: Box<Members>,
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// The error that `detail` describes, if it is about one value. Forms use their own words for it.
    pub misfit: Option<Box<Misfit>>,
}

impl Problem {
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Problem {
        Problem::with_status(http_status(code.status()), code.name(), detail.into())
    }

    fn with_status(status: StatusCode, code: &'static str, detail: String) -> Problem {
        Problem { status, code, detail, members: Box::default(), headers: Vec::new(), misfit: None }
    }

    pub fn is(&self, code: ErrorCode) -> bool {
        self.code == code.name()
    }

    /// Sets fields that are not in RFC 9457.
    pub fn with(mut self, set: impl FnOnce(&mut Members)) -> Problem {
        set(&mut self.members);
        self
    }

    pub fn field(self, name: &str) -> Problem {
        self.with(|members| members.field = Some(name.to_owned()))
    }

    /// The path of the wrong field.
    pub fn field_named(&self) -> Option<&str> {
        self.members.field.as_deref()
    }

    pub fn header(mut self, name: HeaderName, value: HeaderValue) -> Problem {
        self.headers.push((name, value));
        self
    }

    pub fn retry_after(self, seconds: u32) -> Problem {
        self.header(RETRY_AFTER, HeaderValue::from(seconds))
    }

    pub fn malformed(detail: impl Into<String>) -> Problem {
        Problem::new(ErrorCode::Malformed, detail)
    }

    pub fn invalid_parameter(name: &str, detail: impl Into<String>) -> Problem {
        Problem::new(ErrorCode::InvalidParameter, detail).with(|members| members.parameter = Some(name.to_owned()))
    }

    pub fn forbidden(detail: impl Into<String>) -> Problem {
        Problem::new(ErrorCode::Forbidden, detail)
    }

    pub fn too_many_connections() -> Problem {
        Problem::crowded(ErrorCode::TooManyConnections, "too many connections are open")
    }

    pub fn no_such_job() -> Problem {
        Problem::new(ErrorCode::NoSuchJob, "there is no such job")
    }

    pub fn no_such_run() -> Problem {
        Problem::new(ErrorCode::NoSuchRun, "there is no such run")
    }

    pub fn no_such_path(path: &str) -> Problem {
        let shown: String = path.chars().take(200).collect();
        Problem::new(ErrorCode::NoSuchPath, format!("there is no route `{shown}`. `GET /openapi.json` lists all routes"))
    }

    /// The path does not support this method. `allowed` is for the `Allow` header.
    pub fn method_not_allowed(method: &str, allowed: &str) -> Problem {
        let mut problem = Problem::new(ErrorCode::MethodNotAllowed, format!("the method {method} is not allowed here; allowed: {allowed}"));
        if let Ok(value) = HeaderValue::from_str(allowed) {
            problem.headers.push((ALLOW, value));
        }
        problem
    }

    pub fn stale(detail: impl Into<String>) -> Problem {
        Problem::new(ErrorCode::Stale, detail)
    }

    pub fn unavailable(detail: impl Into<String>) -> Problem {
        Problem::new(ErrorCode::Unavailable, detail).retry_after(RETRY_SOON_S)
    }

    /// Too many of these requests are in progress.
    pub fn crowded(code: ErrorCode, detail: impl Into<String>) -> Problem {
        Problem::new(code, detail).retry_after(RETRY_SOON_S)
    }

    /// An unexpected error. The log gets the cause, the client does not.
    pub fn internal(cause: impl std::fmt::Display) -> Problem {
        error!("a request failed: {cause}");
        Problem::new(ErrorCode::Internal, "internal error. The log of the server has the details")
    }

    /// The JSON text.
    pub fn body(&self) -> String {
        format!("{}\n", json!(self.view()))
    }

    pub fn view(&self) -> ProblemView {
        ProblemView {
            r#type: "about:blank".to_owned(),
            title: self.status.canonical_reason().unwrap_or("Error").to_owned(),
            status: self.status.as_u16(),
            detail: self.detail.clone(),
            code: self.code.to_owned(),
            members: Members::clone(&self.members),
        }
    }
}

impl From<Misfit> for Problem {
    fn from(misfit: Misfit) -> Problem {
        let (code, suggestion) = match &misfit {
            Misfit::Unknown { suggestion, .. } => (ErrorCode::UnknownField, suggestion.clone()),
            Misfit::Missing { .. } => (ErrorCode::MissingField, None),
            Misfit::Value { .. } => (ErrorCode::InvalidValue, None),
        };
        let problem = Problem::new(code, misfit.to_string()).field(misfit.path()).with(|members| members.suggestion = suggestion);
        Problem { misfit: Some(Box::new(misfit)), ..problem }
    }
}

impl From<StoreError> for Problem {
    fn from(error: StoreError) -> Problem {
        match error {
            StoreError::Unavailable(_) => Problem::new(ErrorCode::StoreUnavailable, error.to_string()).retry_after(RETRY_STORE_S),
            StoreError::Refused(_) | StoreError::ClaimedBy(_) => {
                error!("can't use the database: {error}");
                Problem::new(ErrorCode::StoreRefused, error.to_string()).retry_after(RETRY_STORE_S)
            }
            StoreError::Internal(_) => Problem::internal(error),
        }
    }
}

impl From<EngineError> for Problem {
    fn from(error: EngineError) -> Problem {
        let code = match error {
            EngineError::NoSuchJob => return Problem::no_such_job(),
            EngineError::NoSuchRun => return Problem::no_such_run(),
            EngineError::Forbidden(why) => return Problem::forbidden(why),
            EngineError::NoSuchWorker => return Problem::new(ErrorCode::NoSuchWorker, error.to_string()),
            EngineError::Stale { current } => return Problem::stale(error.to_string()).with(|members| members.revision = Some(current)),
            EngineError::NameTaken { by, .. } => {
                return Problem::new(ErrorCode::NameTaken, error.to_string()).field("name").with(|members| members.job_id = Some(by));
            }
            EngineError::TargetNamed { ref by, .. } => {
                let detail = format!("{error}. Remove the name there, or force the deletion");
                return Problem::new(ErrorCode::TargetNamed, detail).with(|members| members.named_by = Some(by.in_words()));
            }
            EngineError::Flow(error) => return Problem::from(*error),
            EngineError::Conflict(_) => return Problem::new(ErrorCode::Conflict, error.to_string()),
            EngineError::NoLeader(_) => ErrorCode::NoLeader,
            EngineError::Busy(_) => ErrorCode::Busy,
            EngineError::Unavailable(_) => ErrorCode::Unavailable,
        };
        Problem::new(code, error.to_string()).retry_after(RETRY_SOON_S)
    }
}

impl From<FlowError> for Problem {
    fn from(error: FlowError) -> Problem {
        let code = error.known_code();
        let status = match code {
            _ if error.field.is_some() => StatusCode::UNPROCESSABLE_ENTITY,
            Some(code) => http_status(code.status_in_flow_error()),
            None => StatusCode::CONFLICT,
        };
        let mut problem = Problem::with_status(status, error.code, error.to_string());
        problem.members.field = error.field;
        problem.members.suggestion = error.suggestion;
        if code.is_some_and(ErrorCode::lists_jobs) {
            problem.members.named_by = Some(error.jobs);
        }
        problem
    }
}

impl From<ScheduleError> for Problem {
    fn from(error: ScheduleError) -> Problem {
        Problem::new(ErrorCode::InvalidSchedule, error.to_string()).field(error.property()).with(|members| {
            members.part = Some(error.field().to_owned());
            (members.column, members.length) = (Some(error.column()), Some(error.length()));
        })
    }
}

fn http_status(number: u16) -> StatusCode {
    StatusCode::from_u16(number).expect("the status of each code has three digits")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::reply;
    use chrono_flow_model::JobId;

    fn outcome(problem: Problem) -> (u16, &'static str, bool) {
        let response = reply::problem(problem.clone());
        assert_eq!(response.headers()["content-type"], "application/problem+json");
        (response.status().as_u16(), problem.code, response.headers().contains_key("retry-after"))
    }

    #[test]
    fn every_error_has_its_status_and_code_and_says_when_to_try_again() {
        assert_eq!(outcome(EngineError::NoSuchJob.into()), (404, "no_such_job", false));
        assert_eq!(outcome(EngineError::NameTaken { name: "a".into(), by: JobId(7) }.into()), (409, "name_taken", false));
        assert_eq!(outcome(EngineError::Stale { current: 3 }.into()), (412, "stale", false));
        assert_eq!(outcome(StoreError::Unavailable("down".into()).into()), (503, "store_unavailable", true));
        assert_eq!(outcome(StoreError::Refused("other cluster".into()).into()), (503, "store_refused", true));
        assert_eq!(outcome(StoreError::Internal("disk".into()).into()), (500, "internal", false));
        assert_eq!(outcome(EngineError::NoSuchRun.into()), (404, "no_such_run", false));
        assert_eq!(outcome(EngineError::NoLeader("electing".into()).into()), (503, "no_leader", true));
        assert_eq!(outcome(EngineError::Busy("full".into()).into()), (503, "busy", true));
        assert_eq!(outcome(EngineError::Unavailable("worker".into()).into()), (503, "unavailable", true));
    }

    #[test]
    fn a_flow_error_is_422_with_a_field_and_else_409_unless_it_has_one_of_five_codes() {
        let not_found = ["no_flow", "no_such_calendar", "no_such_skip", "no_such_timer", "no_such_backfill"];
        let conflicts = ["flow_open", "no_such_job", "no_such_lock", "no_such_step", "invalid_value", "forbidden", "busy", "made_up"];
        for code in not_found.into_iter().chain(conflicts) {
            let error = FlowError { code, ..FlowError::default() };
            let status = if not_found.contains(&code) { 404 } else { 409 };
            assert_eq!(outcome(error.clone().into()), (status, code, false));
            assert_eq!(outcome(error.at("from").into()), (422, code, false));
        }
    }

    #[test]
    fn internal_errors_are_not_shown_to_the_client() {
        let problem = Problem::from(StoreError::Internal("/secret/path".into()));
        assert!(!problem.detail.contains("secret"));
    }

    #[test]
    fn a_refused_method_names_those_that_work() {
        let response = reply::problem(Problem::method_not_allowed("POST", "GET, HEAD"));
        assert_eq!(response.headers()["allow"], "GET, HEAD");
    }
}
