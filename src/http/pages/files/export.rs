//! `/ui/export`: the YAML of `chrono-flow export`, for everything, a folder or a job.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::CONTENT_DISPOSITION;

use crate::api::lookup;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::not_allowed;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_documents::export::{Export, Exported};
use chrono_flow_documents::kinds::Kind;
use chrono_flow_documents::pasted::TEXT_BYTES_MAX;
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::limits::{PAGE_BYTES_MAX, PAGE_ROWS_DEFAULT};
use chrono_flow_model::{ErrorCode, Job, JobId};
use chrono_flow_store::JobFilter;
use chrono_flow_ui::pages::files::export::{self, ExportPage};

use super::existing;
use super::time_limit::in_time;

/// `GET /ui/export`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let query = &request.query;
    let folder = if query.one("folder")? == Some("") { None } else { lookup::folder(&context, query).await? };
    let job = match (query.one("job")?, &folder) {
        (None, _) => None,
        (Some(id), None) => Some(lookup::load(&context, JobId(id.parse().map_err(|_| Problem::no_such_job())?)).await?.0),
        (Some(id), Some(_)) => return Err(not_allowed("job", id, "`job` or `folder`, but not both")),
    };
    let is_download = query.boolean("download")?.unwrap_or(false);
    let bytes_max = if is_download { PAGE_BYTES_MAX } else { TEXT_BYTES_MAX };
    let is_current = context.engine.for_cluster().catch_up().await;
    let export = in_time(collect(&context, folder.as_deref(), job.as_ref(), bytes_max)).await?;
    let mut exported = export.map(Export::finish).transpose().map_err(Problem::forbidden)?;
    if let Some(Exported { notes, .. }) = exported.as_mut().filter(|_| !is_current) {
        notes.push("this controller has no contact with a leader, so the export may be outdated".to_owned());
    }
    let name = job.as_ref().map(|job| &*job.spec.name).or(folder.as_deref());
    if is_download {
        return download(name, exported);
    }
    let page = ExportPage { name, job: job.as_ref().map(|job| job.id), exported: exported.as_ref() };
    Visit::of(&context, &request.headers).show("jobs", "Export", &export::page(&page))
}

/// None if the documents have more than `bytes_max` bytes.
async fn collect(context: &Arc<Context>, folder: Option<&str>, job: Option<&Job>, bytes_max: usize) -> Result<Option<Export>, Problem> {
    let (mut export, now) = (Export::new(false, existing::sees_secrets(context)), context.now_to_show());
    if let Some(job) = job {
        export.add(Kind::job(), &existing::job(context, job), now);
        return Ok(Some(export));
    }
    for kind in Export::kinds(folder) {
        if kind.is_job() {
            continue;
        }
        let is_wanted = |path: &str| folder.is_none_or(|folder| kind.is_setting && path == folder || lies_in(path, folder));
        match existing::settings(context, kind, is_wanted).await? {
            Some(things) => things.iter().for_each(|thing| export.add(kind, thing, now)),
            None => export.leave_out(kind),
        }
    }
    let (filter, mut after) = (JobFilter { folder: folder.map(str::to_owned), ..JobFilter::default() }, None);
    loop {
        let page = context.engine.jobs(&filter, after, PAGE_ROWS_DEFAULT).await?;
        after = page.jobs.last().filter(|_| page.has_more).map(|job| job.id);
        for job in &page.jobs {
            export.add(Kind::job(), &existing::job(context, job), now);
        }
        if after.is_none() || export.bytes() > bytes_max {
            return Ok(Some(export).filter(|export| export.bytes() <= bytes_max));
        }
    }
}

fn download(name: Option<&str>, exported: Option<Exported>) -> Answer {
    let Some(Exported { text, .. }) = exported else {
        let why = format!("the export has more than {PAGE_BYTES_MAX} bytes. Export single folders, or use `chrono-flow export`");
        return Err(Problem::new(ErrorCode::InvalidValue, why));
    };
    let file = name.unwrap_or("chrono-flow").replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
    let mut response = reply::bytes(StatusCode::OK, "application/yaml", text);
    reply::set(&mut response, CONTENT_DISPOSITION, &format!("attachment; filename=\"{file}.yaml\""));
    Ok(response)
}
