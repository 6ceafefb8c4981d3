//! `/ui/policy`: shows the policies that apply to a folder, and changes its own.

use std::sync::Arc;

use serde_json::{Map, Value};

use crate::api::lookup;
use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::pairs::named_values;
use crate::pages::visit::Visit;
use chrono_flow_engine::query::policies::job_in;
use chrono_flow_model::{Permit, Policy};
use chrono_flow_ui::pages::policy::{LIMITS, WORKERS, address, page};

/// `GET /ui/policy`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let path = folder(&context, &request.query).await?;
    if !context.caller.rights.over_folder(&path).has(Permit::Inspect) {
        return Err(Problem::forbidden(format!("this needs the role `viewer` on the folder `{path}`")));
    }
    context.engine.for_cluster().catch_up().await;
    let main = page(&path, &context.engine.policies(Some(&job_in(&path))));
    Visit::of(&context, &request.headers).show("jobs", &format!("Policy of {path}"), &main)
}

/// `POST /ui/policy`
pub async fn save(context: Arc<Context>, request: Request) -> Answer {
    let path = folder(&context, &request.query).await?;
    let form = request.form()?;
    let mut policy = Policy::default();
    if form.get("clear").is_none() {
        let given = LIMITS.iter().map(|(field, ..)| *field).filter(|field| !form.text(field).is_empty());
        let mut fields: Map<String, Value> = given.map(|field| (field.to_owned(), form.text(field).into())).collect();
        fields.insert(WORKERS.to_owned(), named_values(form, WORKERS)?.into());
        policy = json::read(fields, &context.present())?;
    }
    context.engine.set_policy(path.clone(), policy, context.caller.requester(None)).await?;
    Ok(reply::redirect(&address(&path)))
}

async fn folder(context: &Context, query: &Query) -> Result<String, Problem> {
    let missing = || Problem::invalid_parameter("folder", "this page needs a folder, as in `/ui/policy?folder=billing`");
    lookup::folder(context, query).await?.ok_or_else(missing)
}
