//! Sends requests as the admin, or with a token.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use ureq::http::{Request, Response};
use ureq::{Agent, Body};

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub struct Caller {
    agent: Agent,
    address: String,
    key: Option<String>,
}

impl Caller {
    pub fn admin(address: &str) -> Caller {
        Caller { agent: Agent::config_builder().http_status_as_error(false).build().into(), address: address.to_owned(), key: None }
    }

    pub fn with_key(&self, key: &str) -> Caller {
        Caller { key: Some(key.to_owned()), ..Caller::admin(&self.address) }
    }

    pub fn with_role(&self, role: &str, folder: &str) -> Result<Caller> {
        let token = self.send("POST", "/tokens", &json!({"name": folder, "grants": [{"role": role, "folder": folder}]}))?;
        Ok(self.with_key(token["token"].as_str().context("there is no token")?))
    }

    /// Creates a job, and returns its path.
    pub fn job(&self, job: Value) -> Result<String> {
        Ok(format!("/jobs/{}", self.send("POST", "/jobs", &job)?["id"]))
    }

    /// Fails unless the request succeeds, with all its parts.
    pub fn send(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let mut response = self.open(method, path, &body, PATIENCE)?;
        let text = response.body_mut().read_to_string()?;
        ensure!(response.status().is_success() && !text.contains(r#""error":{"#), "{method} {path}: {text:.500}");
        Ok(serde_json::from_str(&text).unwrap_or_default())
    }

    pub fn open(&self, method: &str, path: &str, body: &str, patience: Duration) -> Result<Response<Body>, ureq::Error> {
        let mut request = Request::builder().method(method).uri(format!("http://{}{path}", self.address));
        if let Some(key) = &self.key {
            request = request.header("authorization", format!("Bearer {key}"));
        }
        let request = request.header("content-type", "application/json").body(body)?;
        self.agent.run(self.agent.configure_request(request).timeout_global(Some(patience)).build())
    }
}
