//! The page with the form of a job, in its two views. Only the layout names fields. Those that it does not name come last.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use jiff::tz::TimeZoneDatabase;
use maud::{Markup, html};
use serde_json::{Map, Value};
use strum::VariantArray;

use crate::time::Clock;
use crate::widgets::{icon, prose, warnings};
use chrono_flow_model::Warning;
use chrono_flow_model::text::deceives_after;
use chrono_flow_model::variants::variants;

use super::content::choices::{Choice, WHAT, WHEN};
use super::content::field::{Field, TARGETS, fields_of, lies_in};
use super::content::mistake::{Mistake, sentence};
use super::content::typed::Typed;
use super::content::yaml::YAML;
use super::controls::Controls;
use super::offers::Offers;
use super::preview::{Ahead, panel};

/// The fields at first sight, beside those of [`WHEN`] and [`WHAT`].
const FIRST: &[&str] = &["name", "time_zone", "worker_selector", TARGETS];
const FOLDS: &[(&str, &[&str])] = &[
    ("Container", &["container.image", "container.pull", "container.login", "container"]),
    ("Calendar and working days", &["calendar", "when_closed", "business_days"]),
    ("Events to tell", &["notify"]),
    ("Time limit and retries", &["timeout_s", "kill_grace_s", "success_exit_codes", "idle_exit_codes", "retry"]),
    (
        "Overlaps and missed runs",
        &["overlap", "queue_max", "jitter_s", "catch_up", "catch_up_window_s", "catch_up_max", "start_deadline_s"],
    ),
    ("Locks and needed jobs", &["locks", "needs", "priority", "wait_max_s"]),
    ("Fan-out", &["fan_out", "same_worker"]),
    ("Roll-back", &["undoes"]),
    ("Environment and parameters", &["env", "parameters", "user", "working_dir", "stdin"]),
    ("Resources", &["memory_max_bytes", "cpu_max", "processes_max", "max_output_bytes"]),
    ("Lost workers", &["on_worker_lost", "lost_after_s"]),
    ("Description, labels, dates", &["description", "labels", "starts_at", "ends_at", "is_enabled"]),
    ("Warnings", &["ignore_warnings"]),
];
const EXAMPLE: &str = "name: billing/invoices\nschedule: 30 2 * * *\ntime_zone: Europe/Berlin\ncommand: invoices send\ntimeout_s: 10 min";
/// The numbers beside the YAML reach this far beyond its end, for lines that the user adds.
const SPARE_LINES: usize = 200;
const NUMBERED_LINES_MAX: usize = 5_000;

/// The zones that are named after places. Other names, such as `Etc/GMT+1`, can be typed.
static ZONES: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let regions = ["Africa", "America", "Antarctica", "Arctic", "Asia", "Atlantic", "Australia", "Europe", "Indian", "Pacific", "UTC"];
    let database = TimeZoneDatabase::bundled();
    let names = database.available().map(|name| name.as_str().to_owned());
    names.filter(|name| name.split('/').next().is_some_and(|region| regions.contains(&region))).collect()
});

#[derive(Clone, Copy, PartialEq, Debug, VariantArray)]
pub enum View {
    Form,
    Yaml,
}

impl View {
    pub const ALL: [View; View::VARIANTS.len()] = variants();

    pub fn name(self) -> &'static str {
        match self {
            View::Form => "form",
            View::Yaml => "yaml",
        }
    }
}

pub struct JobForm<'a> {
    pub schema: &'a Value,
    pub view: View,
    /// The id and the stored name of the edited job. None for a new one.
    pub job: Option<(i64, &'a str)>,
    pub revision: Option<u64>,
    pub typed: &'a Typed,
    /// The meaning of `typed`.
    pub document: &'a Map<String, Value>,
    pub mistakes: &'a [Mistake],
    /// The user has asked for something that the mistakes prevent, so they are also listed on top.
    pub is_refused: bool,
    pub warnings: &'a [Warning],
    pub offers: &'a Offers,
    pub ahead: Option<&'a Ahead>,
    /// Has the zone of the job.
    pub clock: &'a Clock,
    pub focus: Option<&'a str>,
}

impl JobForm<'_> {
    pub(super) fn controls(&self) -> Controls<'_> {
        let JobForm { schema, typed, document, mistakes, offers, clock, focus, .. } = *self;
        Controls { all: fields_of(schema), typed, document, mistakes, offers, clock, focus }
    }
}

pub fn job_form(page: &JobForm) -> Markup {
    let controls = page.controls();
    let back = page.job.map_or("/ui/jobs".to_owned(), |(id, _)| format!("/ui/jobs/{id}"));
    let is_of_action = |warning: &Warning| warning.field.as_ref().is_some_and(|path| WHAT.options.iter().any(|option| option.has(path)));
    let (of_action, others): (Vec<_>, Vec<_>) = page.warnings.iter().cloned().partition(|it| page.view == View::Form && is_of_action(it));
    // A server of an earlier release would drop the rows, but it refuses `view`.
    let action = format!("/ui/save?view={}{}", page.view.name(), page.job.map(|(id, _)| format!("&id={id}")).unwrap_or_default());
    html! {
        main #main {
            nav.crumbs aria-label="Path" { a href="/ui/jobs" { "Jobs" } " / " @if let Some((_, name)) = page.job { a href=(back) { bdi { (name) } } " /" } }
            form.edit method="post" action=(action) data-job-form {
                // Enter in a field presses the first button.
                button hidden {}
                @if let Some(revision) = page.revision { input type="hidden" name="revision" value=(revision); }
                div.title {
                    h1 { @if page.job.is_some() { "Edit the job" } @else { "New job" } }
                    div.options role="group" aria-label="View" {
                        @for (view, label) in View::ALL.into_iter().zip(["Form", "YAML"]) {
                            button name="show" value=(view.name()) aria-current=[(view == page.view).then_some("true")] { (label) }
                        }
                    }
                }
                div.fields {
                    @if page.is_refused { (controls.alert(page.view == View::Form)) }
                    @if page.typed.iter().any(|(_, text)| has_hidden_characters(text)) {
                        div.notice.skipped { (icon("skipped")) p { "This job has invisible characters. The view “YAML” shows them." } }
                    }
                    @if page.view == View::Form { (form_view(&controls, page.ahead, &of_action)) } @else { (yaml_view(&controls)) }
                    div data-preview="warnings" aria-live="polite" { (warnings(&others)) }
                    p.actions {
                        button.primary { "Save" }
                        @if page.offers.can_force { button name="force" value="true" { "Save anyway" } }
                        a.button.cancel href=(back) { "Cancel" }
                        span.muted { "The change applies to runs that are due in 3 seconds or later." }
                    }
                }
                section.preview aria-labelledby="preview" {
                    h2 #preview { "When it runs" }
                    (panel(&controls, page.ahead))
                    button.unscripted name="show" value=(page.view.name()) { "Update the preview" }
                }
            }
        }
    }
}

/// The fields of a form must keep such characters, so they can't show them as escapes.
fn has_hidden_characters(text: &str) -> bool {
    text.char_indices().any(|(at, c)| deceives_after(text[..at].chars().next_back(), c))
}

fn form_view(controls: &Controls, ahead: Option<&Ahead>, of_action: &[Warning]) -> Markup {
    let at = |path: &str| controls.fields(&controls.at(&[path]));
    let is_first = |field: &Field| {
        FIRST.contains(&field.path.as_str()) || [WHEN, WHAT].iter().flat_map(|choice| choice.options).any(|option| option.has(&field.path))
    };
    let is_folded = |field: &Field| FOLDS.iter().flat_map(|(_, paths)| *paths).any(|path| lies_in(&field.path, path));
    let others: Vec<&Field> = controls.all.iter().filter(|field| !is_first(field) && !is_folded(field)).collect();
    let labels = controls.offers.labels();
    let (names, values): (BTreeSet<&str>, BTreeSet<&str>) = labels.into_iter().unzip();
    html! {
        section.part { h2 { "Job" } div { (at("name")) } }
        section.part {
            h2 #h-when { "When" }
            div.either {
                (radios(controls, &WHEN))
                div.pair { (alternatives(controls, &WHEN)) (at("time_zone")) }
                p.meaning data-preview="meaning" { @if let Some(ahead) = ahead { (prose(ahead.in_words.as_deref().unwrap_or_default())) } }
            }
        }
        section.part {
            h2 #h-what { "What" }
            div.either {
                (radios(controls, &WHAT))
                (alternatives(controls, &WHAT))
                div data-preview="action-warnings" aria-live="polite" { (warnings(of_action)) }
            }
        }
        section.part { h2 { "Where" } div { (at("worker_selector")) } }
        section.part { h2 { "Who is told" } div { (at(TARGETS)) } }
        @for (title, paths) in FOLDS {
            (controls.fold(title, &controls.at(paths).into_iter().filter(|field| !is_first(field)).collect::<Vec<_>>()))
        }
        @if !others.is_empty() { (controls.fold("More", &others)) }
        datalist #zones { @for zone in ZONES.iter() { option { (zone) } } }
        datalist #job-names data-preview="job-names" { @for name in &controls.offers.jobs { option value=(name) {} } }
        datalist #lock-names { @for name in &controls.offers.locks { option value=(name) {} } }
        datalist #label-names data-preview="label-names" { @for name in names { option value=(name) {} } }
        datalist #label-values data-preview="label-values" { @for value in values { option value=(value) {} } }
    }
}

fn radios(controls: &Controls, choice: &Choice) -> Markup {
    html! {
        div.options role="radiogroup" aria-labelledby={ "h-" (choice.name) } {
            @for option in choice.options {
                label data-key=(option.value) {
                    input type="radio" name=(choice.name) value=(option.value) checked[controls.typed.text(choice.name) == option.value];
                    (option.label)
                }
            }
        }
    }
}

/// The styles show the fields of the chosen alternative. Each other one that has input offers to discard it.
fn alternatives(controls: &Controls, choice: &Choice) -> Markup {
    html! {
        div {
            @for option in choice.options {
                @let path = format!("{}.{}", choice.name, option.value);
                @let mistakes = controls.mistakes_in(&path);
                div.option data-key=(option.value) {
                    div.inputs {
                        @if option.paths.is_empty() { p.muted { "People, programs and other jobs can start it." } }
                        (controls.fields(&controls.at(option.paths)))
                    }
                    div.discard.wrong[!mistakes.is_empty()] data-preview=(path) hidden[!option.has_input(&controls.all, controls.typed)] {
                        label {
                            input id={ "f-" (path) } type="checkbox" name="discard" value=(option.value) checked[controls.typed.all("discard").iter().any(|value| value == option.value)];
                            "Discard " (option.noun)
                        }
                        @for mistake in mistakes { small.why { (prose(&sentence(&mistake.why))) } }
                    }
                }
            }
        }
    }
}

fn yaml_view(controls: &Controls) -> Markup {
    let text = controls.typed.text(YAML);
    let lines = text.split('\n').count();
    let wrong: BTreeSet<usize> = controls.mistakes.iter().filter_map(|mistake| mistake.line).collect();
    html! {
        div.field {
            div.caption { label for="f-yaml" { "The job as YAML" } }
            div.numbered {
                pre aria-hidden="true" data-preview="lines" {
                    @for line in 1..=(lines + SPARE_LINES).min(NUMBERED_LINES_MAX) { @if wrong.contains(&line) { mark { (line) } } @else { (line) } "\n" }
                }
                textarea.mono #f-yaml name=(YAML) rows=(lines + 2) placeholder=(EXAMPLE) aria-describedby="h-yaml" aria-invalid=[(!wrong.is_empty()).then_some("true")]
                    spellcheck="false" autocapitalize="off" { "\n" (text) }
            }
            small #h-yaml { (prose("One job, as in a file for `chrono-flow job create -f`. Comments are not kept.")) }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::content::choices::{fill_job, read_job};
    use super::*;
    use chrono_flow_model::input::fields::sift;
    use chrono_flow_model::{JobSpec, UnixMs};

    #[test]
    fn new_fields_of_any_type_appear_in_the_last_section_and_read_back() {
        let number = json!({"type": "integer", "minimum": 0, "maximum": 9_000});
        let mut schema = JobSpec::schema().clone();
        for (name, field) in [
            ("warm_up_s", json!({"type": ["integer", "null"], "description": "The time to warm up. null: none."})),
            ("ports", json!({"type": "array", "items": number})),
            ("hooks", json!({"type": "array", "items": {"type": "object", "properties": {"job": {"type": "string"}, "delay_s": number}}})),
            ("lock", json!({"type": "object", "properties": {"wait": {"type": "object", "properties": {"max_s": number}}}})),
            ("image", json!({"type": ["object", "null"], "properties": {"is_pulled": {"type": "boolean"}}})),
            ("place", json!({"type": "string", "enum": ["any_worker", "each_worker"], "default": "any_worker"})),
        ] {
            schema["properties"][name] = field;
        }
        let job = json!({
            "name": "a", "command": "true", "warm_up_s": 600, "ports": [80, 443], "hooks": [{"job": "b\nc", "delay_s": 5}],
            "lock": {"wait": {"max_s": 90}}, "image": {}, "place": "each_worker",
        });
        let (document, clock) = (job.as_object().unwrap(), Clock::new(UnixMs(0), "UTC"));
        let typed = fill_job(&schema, document, &clock.present());
        let page = JobForm {
            schema: &schema,
            view: View::Form,
            job: None,
            revision: None,
            typed: &typed,
            document,
            mistakes: &[],
            is_refused: false,
            warnings: &[],
            offers: &Offers::default(),
            ahead: None,
            clock: &clock,
            focus: None,
        };
        let page = job_form(&page).into_string();
        let (_, more) = page.split_once("<summary>More").unwrap();
        for part in [
            "warm up: 10 min",
            "name=\"warm_up_s\" value=\"10 min\"",
            "If empty: none.",
            "name=\"ports\" value=\"80, 443\"",
            "name=\"hooks:yaml\"",
            "name=\"lock.wait.max_s\" value=\"1 min 30 s\"",
            "name=\"image:yaml\"",
            "<option value=\"each_worker\" selected>Each worker",
        ] {
            assert!(more.to_lowercase().contains(&part.to_lowercase()), "{part}: {more}");
        }
        let mut read = read_job(&schema, &typed, &Map::new());
        assert!(read.mistakes.is_empty() && sift(&schema, &mut read.fields, &clock.present()).is_empty());
        assert_eq!(read.fields, *document);
    }
}
