//! A line in the tables of routes: method, path, permit and handler, and the description for `/openapi.json`.

use std::sync::Arc;

use futures::future::BoxFuture;
use serde_json::Value;

use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::reply::Answer;
use crate::message::request::Request;
use chrono_flow_api::parameters::Parameter;
use chrono_flow_model::Permit;

pub type Handler = fn(Arc<Context>, Request) -> BoxFuture<'static, Answer>;
/// Creates the schema of a body.
pub type Schema = fn() -> Value;

pub struct Route {
    pub method: &'static str,
    /// Segments in braces match any value.
    pub pattern: &'static str,
    /// The required permit on the folder of the request. None if everybody may use the route.
    pub permit: Option<Permit>,
    /// A description in one sentence.
    pub about: &'static str,
    /// The query parameters of a route of the API.
    pub parameters: &'static [Parameter],
    /// Those of a page. No document describes them, so they are only names.
    pub page_parameters: &'static [&'static str],
    /// The supported headers.
    pub headers: &'static [&'static str],
    pub body: Option<Schema>,
    /// The statuses of successful responses, with their bodies.
    pub answers: &'static [(u16, Content)],
    /// The statuses of errors, in addition to those of all routes.
    pub errors: &'static [u16],
    pub handler: Handler,
}

/// The body of a response.
#[derive(Clone, Copy)]
pub enum Content {
    None,
    Json(Schema),
    /// An array, in pages.
    Page(Schema),
    Text,
    Binary,
}

pub const ANYONE: Option<Permit> = None;
pub const ANY_ROLE: Option<Permit> = Some(Permit::See);
pub const RUNNER: Option<Permit> = Some(Permit::Start);
pub const VIEWER: Option<Permit> = Some(Permit::Inspect);
pub const OPERATOR: Option<Permit> = Some(Permit::Operate);
pub const EDITOR: Option<Permit> = Some(Permit::Edit);
pub const OWNER: Option<Permit> = Some(Permit::Manage);
pub const ADMIN: Option<Permit> = Some(Permit::Administer);

pub const fn route(method: &'static str, pattern: &'static str, permit: Option<Permit>, about: &'static str, handler: Handler) -> Route {
    Route {
        method,
        pattern,
        permit,
        about,
        parameters: &[],
        page_parameters: &[],
        headers: &[],
        body: None,
        answers: &[(200, Content::None)],
        errors: &[],
        handler,
    }
}

impl Route {
    /// Its caller shows the key of a hook, which is no token of the API.
    pub fn is_call_of_hook(&self) -> bool {
        (self.method, self.pattern) == ("POST", "/hooks/{name}")
    }
    pub fn has_parameter(&self, parameter: Parameter) -> bool {
        self.parameters.iter().any(|own| own.name == parameter.name)
    }
    /// Parses the text after `?`, and refuses the parameters that this route does not take.
    pub fn read_query(&self, text: &str) -> Result<Query, Problem> {
        if self.page_parameters.is_empty() { Query::parse(text, self.parameters) } else { Query::parse(text, self.page_parameters) }
    }
    pub const fn takes(self, parameters: &'static [Parameter]) -> Route {
        Route { parameters, ..self }
    }
    pub const fn heeds(self, headers: &'static [&'static str]) -> Route {
        Route { headers, ..self }
    }
    pub const fn reads(self, body: Schema) -> Route {
        Route { body: Some(body), ..self }
    }
    pub const fn answers(self, answers: &'static [(u16, Content)]) -> Route {
        Route { answers, ..self }
    }
    pub const fn fails(self, errors: &'static [u16]) -> Route {
        Route { errors, ..self }
    }
}

macro_rules! by {
    ($handler:path) => {
        |context, request| Box::pin($handler(context, request))
    };
}

pub(super) use by;
