//! The public functions of earlier releases. They show a job without the lists of targets and workers.

use maud::{Markup, html};
use serde_json::{Map, Value};

use crate::time::Clock;
use crate::widgets::warnings;
use chrono_flow_api::warnings::times::foreign;
use chrono_flow_model::input::fields::in_zone_of;
use chrono_flow_model::{JobSpec, UnixMs};

use super::content::choices::{fill_job, read_job};
use super::content::mistake::Mistake;
use super::content::typed::Typed;
use super::job::{JobForm, View, job_form};
use super::offers::Offers;
use super::preview::{Ahead, panel};

/// The current content of the form.
pub struct Draft<'a> {
    /// The id of the edited job. None for a new one.
    pub id: Option<i64>,
    pub revision: Option<u64>,
    pub fields: &'a Map<String, Value>,
    pub wrong: Option<Wrong<'a>>,
    /// The next runs of its schedule.
    pub ahead: Option<&'a Ahead>,
}

/// An error in the form.
pub struct Wrong<'a> {
    /// The wrong field, if the error is about one.
    pub field: &'a str,
    pub why: &'a str,
    /// The position of the error in the field, in characters from 1, and its length.
    pub place: Option<(usize, usize)>,
}

pub fn edit(draft: &Draft) -> Markup {
    show(draft, job_form)
}

/// The parts of the form that change while the user types a schedule.
pub fn preview(draft: &Draft) -> Markup {
    show(draft, |page| {
        let controls = page.controls();
        html! { main { (controls.fields(&controls.at(&["schedule", "time_zone"]))) (panel(&controls, page.ahead)) (warnings(page.warnings)) } }
    })
}

/// The job in a completed form. Empty fields are left out, and get their defaults. `known` is the job that it replaces.
pub fn fields_of_form(pairs: &[(String, String)], known: &Map<String, Value>) -> Map<String, Value> {
    read_job(JobSpec::schema(), &Typed::of(pairs), known).fields
}

fn show(draft: &Draft, markup: impl FnOnce(&JobForm) -> Markup) -> Markup {
    let now = draft.ahead.map_or(UnixMs(0), |ahead| ahead.clock.now());
    let present = in_zone_of(draft.fields, &Clock::new(now, "UTC").present());
    let mistakes = draft.wrong.as_ref().map(|wrong| Mistake { place: wrong.place, ..Mistake::at(wrong.field, wrong.why) });
    markup(&JobForm {
        schema: JobSpec::schema(),
        view: View::Form,
        job: draft.id.map(|id| (id, draft.fields.get("name").and_then(Value::as_str).unwrap_or_default())),
        revision: draft.revision,
        typed: &fill_job(JobSpec::schema(), draft.fields, &present),
        document: draft.fields,
        mistakes: mistakes.as_slice(),
        is_refused: true,
        warnings: draft.fields.get("schedule").and_then(Value::as_str).and_then(foreign).as_slice(),
        offers: &Offers::default(),
        ahead: draft.ahead,
        clock: &Clock::new(now, present.time_zone().iana_name().unwrap_or("UTC")),
        focus: None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mistake_is_underlined_where_it_is() {
        let fields = json!({"schedule": "0 2é * <"});
        let shown = |place| {
            let wrong = Some(Wrong { field: "schedule", why: "is wrong", place: Some(place) });
            preview(&Draft { id: None, revision: None, fields: fields.as_object().unwrap(), wrong, ahead: None }).into_string()
        };
        assert!(shown((3, 2)).contains("0 <mark>2é</mark> * &lt;</span>"), "{}", shown((3, 2)));
        assert!(shown((9, 0)).contains("0 2é * &lt;<mark>\u{a0}</mark></span>") && shown((99, 99)).contains("aria-invalid"));
    }
}
