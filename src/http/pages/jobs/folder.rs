//! `/ui/folder`: the notifications of a folder.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::jobs::folders::{checked, set_on};
use crate::api::lookup;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::Query;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_model::input::fields;
use chrono_flow_model::jobs::namer::Namer;
use chrono_flow_model::{Folder, Notify, Permit, form};
use chrono_flow_ui::pages::edit::{FolderForm, Input, Mistake, Typed, fill_folder, folder_form, read_folder};

use super::offers::{mistake, offers};

/// `GET /ui/folder`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (path, folder) = load(&context, &request.query).await?;
    let typed = fill_folder(&folder.notify, &context.present());
    show(&Visit::of(&context, &request.headers), StatusCode::OK, (&path, &folder), &typed, &[]).await
}

/// `POST /ui/folder`: the pause of the folder stays.
pub async fn save(context: Arc<Context>, request: Request) -> Answer {
    let (path, folder) = load(&context, &request.query).await?;
    let form = request.form()?;
    let typed = Typed::of(&form.fields);
    let notify = if typed.get("clear").is_some() { Ok(Notify::default()) } else { notify_in(&context, &typed) };
    let (status, mistakes) = match notify {
        Ok(notify) => {
            match context.engine.set_folder(path.clone(), Folder { notify, ..folder.clone() }, context.caller.requester(None)).await {
                Ok(()) => return Ok(reply::redirect(&form.action)),
                Err(error) => {
                    let problem = Problem::from(error);
                    (problem.status, vec![mistake(&problem)])
                }
            }
        }
        Err(mistakes) => (StatusCode::UNPROCESSABLE_ENTITY, mistakes),
    };
    show(&Visit::of(&context, &request.headers), status, (&path, &folder), &typed, &mistakes).await
}

fn notify_in(context: &Context, typed: &Typed) -> Result<Notify, Vec<Mistake>> {
    let Input { mut fields, mut mistakes } = read_folder(typed);
    let misfits = fields::sift(&form::schema_of::<Folder>(), &mut fields, &context.present());
    mistakes.extend(misfits.into_iter().map(|misfit| mistake(&misfit.into())));
    if !mistakes.is_empty() {
        return Err(mistakes);
    }
    checked(context, fields).map(|settings| settings.folder.notify).map_err(|problem| vec![mistake(&problem)])
}

async fn load(context: &Context, query: &Query) -> Result<(String, Folder), Problem> {
    let missing = || Problem::invalid_parameter("folder", "this page needs a folder, as in `/ui/folder?folder=billing`");
    let path = lookup::folder(context, query).await?.ok_or_else(missing)?;
    if !context.caller.rights.over_folder(&path).has(Permit::Edit) {
        return Err(Problem::forbidden(format!("this needs the role `editor` on the folder `{path}`")));
    }
    context.engine.for_cluster().catch_up().await;
    let folder = set_on(context, &path).await?;
    Ok((path, folder))
}

async fn show(visit: &Visit<'_>, status: StatusCode, (path, folder): (&str, &Folder), typed: &Typed, mistakes: &[Mistake]) -> Answer {
    let offers = offers(visit.context, &Namer::Folder(path.into())).await;
    let page = FolderForm { path, notify: &folder.notify, typed, mistakes, offers: &offers, clock: &visit.clock };
    visit.answer(status, "jobs", &format!("Notifications of {path}"), &folder_form(&page))
}
