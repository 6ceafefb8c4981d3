//! A client of a controller's API that keeps its connections.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use ureq::Agent;

/// The timeout of a request.
const PATIENCE: Duration = Duration::from_secs(10);

pub struct Api {
    agent: Agent,
    pub address: String,
}

impl Api {
    pub fn new(address: &str) -> Api {
        let config = Agent::config_builder().timeout_global(Some(PATIENCE)).build();
        Api { agent: config.into(), address: address.to_owned() }
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    pub fn get(&self, path: &str) -> Result<String> {
        Ok(self.agent.get(self.url(path)).call()?.body_mut().read_to_string()?)
    }

    /// Sends a request without reading the response. With a tag, gets a response only if the page has changed.
    pub fn open(&self, path: &str, known: Option<&str>) -> Result<ureq::http::Response<ureq::Body>> {
        let request = self.agent.get(self.url(path));
        Ok(match known {
            Some(tag) => request.header("if-none-match", tag).header("cache-control", "max-age=1"),
            None => request,
        }
        .call()?)
    }

    pub fn post(&self, path: &str, body: &str) -> Result<Value> {
        let mut answer = self.agent.post(self.url(path)).header("content-type", "application/json").send(body)?;
        Ok(serde_json::from_str(&answer.body_mut().read_to_string()?)?)
    }

    pub fn patch(&self, path: &str, body: &str) -> Result<Value> {
        let mut answer = self.agent.patch(self.url(path)).header("content-type", "application/json").send(body)?;
        Ok(serde_json::from_str(&answer.body_mut().read_to_string()?)?)
    }

    /// The cluster, as the controller sees it.
    pub fn cluster(&self) -> Result<Value> {
        Ok(serde_json::from_str(&self.get("/cluster")?)?)
    }

    pub fn job_id(&self, name: &str) -> Result<i64> {
        let jobs: Value = serde_json::from_str(&self.get(&format!("/jobs?name={name}"))?)?;
        jobs[0]["id"].as_i64().with_context(|| format!("there is no job {name}"))
    }

    /// Starts a manual run. Returns when it is accepted.
    pub fn run(&self, job: i64) -> Result<()> {
        self.agent.post(self.url(&format!("/jobs/{job}/run"))).send_empty()?.body_mut().read_to_string()?;
        Ok(())
    }
}
