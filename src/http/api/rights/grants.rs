//! Reads the grants of a token or an access rule, and looks up their jobs.

use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::query::folder_path;
use chrono_flow_documents::settings::check_grant;
use chrono_flow_model::{Grant, GrantedJob, Misfit, Role};

/// The grant that the user has chosen in a form.
pub fn of_form(form: &Form) -> Result<Grant, Problem> {
    let filled = |name| Some(form.text(name)).filter(|text| !text.is_empty());
    let role = Role::EVERY.into_iter().find(|known| known.name() == form.text("role"));
    let role = role.ok_or_else(|| Problem::malformed("there is no such role"))?;
    // The page may have filled in the folder.
    Ok(filled("job").map_or(Grant::on_folder(role, filled("folder")), |job| Grant::on_job_named(role, job)))
}

/// Validates grants, and converts them to the stored form.
pub async fn checked(context: &Context, grants: Vec<Grant>) -> Result<Vec<Grant>, Problem> {
    if grants.iter().any(|grant| grant.job.is_some()) {
        context.engine.for_cluster().catch_up().await;
    }
    let mut stored = Vec::new();
    for (index, grant) in grants.into_iter().enumerate() {
        let path = format!("grants.{index}");
        check_grant(&grant, &path)?;
        stored.push(match (&grant.job, &grant.folder) {
            (Some(job), _) => bound(context, &grant, job, format!("{path}.job")).await?,
            (None, Some(folder)) => Grant::on_folder(grant.role, Some(&folder_path(folder, "folder")?)),
            (None, None) => grant,
        });
    }
    Ok(stored)
}

async fn bound(context: &Context, grant: &Grant, wanted: &GrantedJob, path: String) -> Result<Grant, Misfit> {
    let (job, found) = match wanted {
        GrantedJob::Id(id) => (context.engine.job(*id), format!("`{id}`")),
        GrantedJob::Name(name) => (context.engine.job_named(&context.engine.job_meant(name).await), format!("`{name}`")),
    };
    let job = job.ok_or_else(|| Misfit::value(&path, &found, "the id or the whole name of a job that exists"))?;
    let bound = Grant::on_job(grant.role, job.id, &job.spec.name);
    // A response that is sent back may be from before a move, or from another cluster.
    if grant.folder.is_some() && grant.folder != bound.folder {
        return Err(Misfit::value(path, format!("{found}, which is `{}`", job.spec.name), "the job that `folder` names"));
    }
    Ok(bound)
}
