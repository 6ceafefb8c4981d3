//! Checks that a caller may use a route.

use std::sync::Arc;

use crate::api::lookup;
use crate::auth::caller::Caller;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::routes::route::Route;
use chrono_flow_model::{ErrorCode, JobId, Permit};

/// Checks that the caller may use the route. Returns the context for this caller, and the query. Changes a name in the path to its
/// stored spelling.
pub async fn admit(
    context: &Context,
    caller: Caller,
    route: &Route,
    path_values: &mut [String],
    query: &str,
) -> Result<(Arc<Context>, Query), Problem> {
    route.permit.map_or(Ok(()), |permit| caller.check(permit))?;
    let context = Arc::new(context.of(caller));
    if let Some(value) = path_values.first_mut() {
        *value = lookup::path_value(&context, route.pattern, value).await?;
    }
    check_path(&context, route, path_values)?;
    Ok((context, route.read_query(query)?))
}

/// Refuses the request if the caller lacks the permit of the route on the job or folder in its path. If the caller may not see the job, the
/// handler answers that it does not exist.
fn check_path(context: &Context, route: &Route, path_values: &[String]) -> Result<(), Problem> {
    let (Some(needed), Some(value)) = (route.permit, path_values.first()) else { return Ok(()) };
    if route.pattern.starts_with("/folders/") {
        return match context.caller.rights.over_folder(value.trim_end_matches('/')) {
            own if !own.has(Permit::See) => Err(Problem::new(ErrorCode::NoSuchFolder, "there is no such folder")),
            own if !own.has(needed) => Err(Problem::forbidden(format!("this needs {} on the folder `{value}`", needed.in_words()))),
            _ => Ok(()),
        };
    }
    let name = match route.pattern {
        _ if context.caller.rights.over_all().has(needed) => None,
        pattern if pattern.contains("/by-name/{name}") => context.engine.job_named(value).map(|job| job.spec.name),
        pattern if pattern.contains("/jobs/{id}") => value.parse().ok().and_then(|id| context.engine.job_names(&[JobId(id)]).pop()),
        _ => None,
    };
    match name.filter(|name| !context.caller.rights.over_job(name).has(needed)) {
        Some(name) => Err(Problem::forbidden(format!("this needs {} on the job `{name}`", needed.in_words()))),
        None => Ok(()),
    }
}
