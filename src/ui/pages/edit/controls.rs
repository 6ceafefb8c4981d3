//! The markup of fields, of folded sections, and of the list of errors.

use jiff::civil::DateTime;
use maud::{Markup, html};
use serde_json::{Map, Value};

use crate::time::Clock;
use crate::widgets::{icon, plural, prose};
use chrono_flow_model::form;
use chrono_flow_model::text::capital;

use super::content::field::{Field, TARGETS, Widget, lies_in};
use super::content::fill::text_of;
use super::content::mistake::{Mistake, sentence};
use super::content::typed::{RULE, SECRET, Typed, UNSET};
use super::offers::Offers;

/// The list on top names this many errors.
const LISTED_MAX: usize = 50;
/// A longer text scrolls.
const TEXT_ROWS_MAX: usize = 20;
/// The fields that follow the input of others. `form.js` renews them.
const PREVIEWED: [&str; 3] = ["schedule", "time_zone", TARGETS];

/// Everything that the fields of one form show.
pub struct Controls<'a> {
    pub all: Vec<Field<'a>>,
    pub typed: &'a Typed,
    /// The meaning of `typed`.
    pub document: &'a Map<String, Value>,
    pub mistakes: &'a [Mistake],
    pub offers: &'a Offers,
    /// Has the zone in which the form reads times.
    pub clock: &'a Clock,
    /// The name of the control that gets the focus. For a field with rows, its button that adds one.
    pub focus: Option<&'a str>,
}

impl<'a> Controls<'a> {
    /// The fields at these paths or in these objects, in this order.
    pub fn at(&self, paths: &[&str]) -> Vec<&Field<'a>> {
        let mut found: Vec<(usize, &Field)> =
            self.all.iter().filter_map(|field| Some((paths.iter().position(|path| lies_in(&field.path, path))?, field))).collect();
        found.sort_by_key(|(place, _)| *place);
        found.into_iter().map(|(_, field)| field).collect()
    }

    pub fn fields(&self, fields: &[&Field]) -> Markup {
        html! { @for field in fields { (self.field(field)) } }
    }

    pub fn mistakes_in(&self, path: &str) -> Vec<&Mistake> {
        self.mistakes.iter().filter(|mistake| lies_in(&mistake.path, path)).collect()
    }

    /// The errors on top of the form. Each links to its field.
    pub fn alert(&self, has_fields: bool) -> Markup {
        let count = self.mistakes.len();
        let line = |mistake: &Mistake| {
            let field = self.all.iter().find(|field| has_fields && lies_in(&mistake.path, &field.path));
            let choice = ["when", "what"].into_iter().find(|name| has_fields && lies_in(&mistake.path, name));
            html! {
                @match (mistake.line, field, choice) {
                    (Some(line), ..) => { a href="#f-yaml" data-line=(line) { "Line " (line) } ": " (prose(&sentence(&mistake.why))) }
                    (_, Some(field), _) => { a href={ "#f-" (field.path) } { (field.label()) } ": " (prose(&mistake.beside(field, self.clock))) }
                    (.., Some(name)) => { a href={ "#f-" (mistake.path) } { (capital(name)) } ": " (prose(&sentence(&mistake.why))) }
                    _ => (prose(&sentence(&mistake.why))),
                }
            }
        };
        let mut sorted: Vec<&Mistake> = self.mistakes.iter().collect();
        // The error of a choice, such as `what.command`, stands with the fields of that alternative.
        let place = |path: &str| {
            let path = path.strip_prefix("when.").or(path.strip_prefix("what.")).unwrap_or(path);
            self.all.iter().position(|field| lies_in(path, &field.path) || lies_in(&field.path, path))
        };
        sorted.sort_by_cached_key(|mistake| (mistake.line, place(&mistake.path)));
        html! {
            @if count > 0 {
                div.notice.failed #mistakes role="alert" {
                    (icon("failed"))
                    div {
                        p { b { "Nothing is saved yet. " (count) (plural(count, " thing needs", " things need")) " your attention." } }
                        ul { @for mistake in sorted.into_iter().take(LISTED_MAX) { li { (line(mistake)) } } }
                    }
                }
            }
        }
    }

    /// A section that tells its values while it is folded. Those that differ from their defaults stand out.
    pub fn fold(&self, title: &str, fields: &[&Field]) -> Markup {
        let has_focus = |field: &Field| self.focus.is_some_and(|name| lies_in(name, &field.path));
        let is_open = fields.iter().any(|field| has_focus(field) || !self.mistakes_in(&field.path).is_empty());
        let said = fields.iter().filter_map(|field| {
            let own = field.value_in(self.document).map(|value| field.normal(value, &self.clock.present()));
            let own = own.filter(|value| value != field.default());
            let is_own = own.is_some();
            let words = own.or_else(|| Some(self.offers.inherited(field)?.0)).map(|value| match value.as_str().map(str::parse) {
                Some(Ok(at)) if field.widget == Widget::Time => format!("{} {}", self.clock.when(at), self.clock.zone_words()),
                _ => field.in_words(&value),
            });
            Some((field.summary(words)?, is_own))
        });
        html! {
            details.fold open[is_open] {
                summary {
                    (title) " "
                    span data-preview=(title) {
                        @for (index, (words, is_own)) in said.enumerate() {
                            @let words = if index == 0 { capital(&words) } else { words };
                            @if index > 0 { " · " }
                            @if is_own { b { (words) } } @else { (words) }
                        }
                    }
                }
                div { (self.fields(fields)) }
            }
        }
    }

    fn field(&self, field: &Field) -> Markup {
        let (path, label, mistakes) = (&field.path, field.label(), self.mistakes_in(&field.path));
        let widget = match field.widget {
            _ if self.typed.get(&field.part("yaml")).is_some() => Widget::Yaml,
            // The form of an earlier release has sent all pairs as one text.
            Widget::Rows if !self.typed.text(path).trim().is_empty() => Widget::Text,
            Widget::Line if path == "calendar" => Widget::Choice,
            Widget::Line if self.typed.text(path).contains('\n') || self.typed.get(&field.part("lines")).is_some() => Widget::Text,
            widget => widget,
        };
        let is_group = matches!(widget, Widget::Rows | Widget::Ticks | Widget::Links(_));
        let is_full = is_group || matches!(widget, Widget::Text | Widget::Lines | Widget::Yaml);
        let hint = match widget {
            Widget::Yaml if field.widget != Widget::Yaml => {
                "This value is shown as YAML, because the usual field would change it.".to_owned()
            }
            Widget::Yaml => format!("{} Write it as YAML.", field.hint()),
            Widget::Time => format!("{} In the job’s time zone: {}.", field.hint(), self.clock.zone_id()),
            _ => format!("{} {}", field.hint(), self.offers.note(field, self.document).unwrap_or_default()),
        };
        let is_previewed = PREVIEWED.contains(&path.as_str());
        html! {
            div.field.full[is_full].wrong[!mistakes.is_empty()] data-key=(path) data-preview=[is_previewed.then_some(path)] {
                div.caption {
                    @if is_group { b id={ "l-" (path) } { (label) } } @else { label for={ "f-" (path) } { (label) } }
                    @if label.to_lowercase() != *path { code { (path) } }
                }
                @if is_group {
                    div.ticks[widget == Widget::Ticks] id={ "f-" (path) } role="group" aria-labelledby={ "l-" (path) } aria-describedby={ "h-" (path) } {
                        @if widget == Widget::Ticks { (self.ticks(field)) } @else { (self.rows(field, &mistakes)) }
                    }
                } @else if form::takes_secret(field.schema) && widget != Widget::Yaml {
                    div.kinded { (self.kind(&field.part("kind"), &label, field.schema)) (self.control(field, widget, &mistakes)) }
                } @else {
                    (self.control(field, widget, &mistakes))
                }
                div id={ "h-" (path) } {
                    @for mistake in mistakes.iter().take(LISTED_MAX) { small.why { (prose(&mistake.beside(field, self.clock))) } }
                    small data-preview=[(!is_previewed).then(|| field.part("hint"))] { (prose(hint.trim())) }
                }
            }
        }
    }

    /// The control of a field that has only one.
    fn control(&self, field: &Field, widget: Widget, mistakes: &[&Mistake]) -> Markup {
        let name = if widget == Widget::Yaml { field.part("yaml") } else { field.path.clone() };
        let (text, id, hint) = (self.typed.text(&name), format!("f-{}", field.path), format!("h-{}", field.path));
        let invalid = (!mistakes.is_empty()).then_some("true");
        let empty = self.offers.placeholder(field).unwrap_or_else(|| field.placeholder());
        let input = || {
            let kind = (widget == Widget::Time && fits_picker(text)).then_some("datetime-local");
            html! {
                input id=(id) name=(name) type=[kind] step=[kind.map(|_| "any")] value=(text) placeholder=[Some(&empty).filter(|empty| !empty.is_empty())]
                    list=[(name == "time_zone").then_some("zones")] aria-describedby=(hint) aria-invalid=[invalid] spellcheck="false" autocomplete="off";
            }
        };
        match widget {
            Widget::Choice => {
                let default = text_of(widget, field.default());
                let chosen = Some(text).filter(|text| !text.is_empty()).or(default.as_deref()).unwrap_or_default();
                let mut options: Vec<&str> = field.options().into_iter().map(|(value, _)| value).collect();
                options.extend(self.offers.calendars.iter().map(String::as_str).filter(|_| name == "calendar"));
                options.extend(Some(chosen).filter(|chosen| !chosen.is_empty() && !options.contains(chosen)));
                html! {
                    select id=(id) name=(name) aria-describedby=(hint) aria-invalid=[invalid] {
                        @if default.is_none() { option value="" { @if empty.is_empty() { "Not set" } @else { (empty) } } }
                        @for value in options { option value=(value) selected[value == chosen] { (field.option_label(value)) } }
                    }
                }
            }
            Widget::Text | Widget::Lines | Widget::Yaml => html! {
                @if (field.widget, widget) == (Widget::Line, Widget::Text) { input type="hidden" name=(field.part("lines")) value=""; }
                // Browsers drop the first line break.
                textarea.mono[name != "description"] id=(id) name=(name) rows=(text.lines().count().clamp(3, TEXT_ROWS_MAX)) aria-describedby=(hint)
                    aria-invalid=[invalid] spellcheck="false" autocapitalize="off" { "\n" (text) }
            },
            _ if name == "schedule" => html! {
                span.typed { (input()) @if let Some(place) = mistakes.iter().find_map(|mistake| mistake.place) { (underlined(text, place)) } }
            },
            _ => input(),
        }
    }

    /// Chooses between a text and the other kind of value that the schema allows.
    fn kind(&self, name: &str, of: &str, schema: &Value) -> Markup {
        let (text, other, words) = match () {
            () if form::takes_secret(schema) => ("Text", SECRET, "Secret"),
            () if form::takes(schema, "null") => ("Default", UNSET, "No default"),
            () => return html! {},
        };
        html! {
            select name=(name) aria-label={ (of) ": kind of value" } {
                option value="" { (text) }
                option value=(other) selected[self.typed.text(name) == other] { (words) }
                @if other == UNSET { option value=(RULE) selected[self.typed.text(name) == RULE] { "Rule" } }
            }
        }
    }

    fn ticks(&self, field: &Field) -> Markup {
        let ticked: Vec<&str> = self.typed.all(&field.path).iter().map(String::as_str).filter(|value| !value.is_empty()).collect();
        let is_targets = field.path == TARGETS;
        let known =
            if is_targets { self.offers.targets.iter().map(|(name, kind)| (name.as_str(), *kind)).collect() } else { field.options() };
        // Browsers send ticks in the order of the page, and a list must keep its order.
        let mut rest = known.iter();
        let is_in_order = ticked.iter().all(|value| rest.any(|(known, _)| known == value));
        let first = if is_in_order { &[][..] } else { &ticked[..] };
        let values = first.iter().copied().chain(known.iter().map(|(value, _)| *value).filter(|value| !first.contains(value)));
        let (none, empty) = (field.part("none"), field.placeholder());
        html! {
            @for value in values {
                @let about = known.iter().find(|(known, _)| *known == value).map(|(_, about)| *about);
                label data-key=(value) title=[about.filter(|about| !is_targets && !about.is_empty()).map(|about| about.replace('`', ""))] {
                    input type="checkbox" name=(field.path) value=(value) checked[ticked.contains(&value)];
                    @if is_targets { bdi { (value) } " " span.muted { (about.unwrap_or("not available")) } } @else { (field.option_label(value)) }
                }
            }
            label { input type="checkbox" name=(none) value="yes" checked[self.typed.get(&none).is_some()]; @if empty.is_empty() { "None" } @else { (empty) } }
        }
    }

    /// Without rows, shows an empty one.
    fn rows(&self, field: &Field, mistakes: &[&Mistake]) -> Markup {
        let (path, label, mut rows) = (&field.path, field.label(), self.typed.rows(&field.path));
        if rows.is_empty() {
            rows.insert(0);
        }
        let filled = self.typed.filled_rows(path);
        let list = |cell: &str| (path == "worker_selector").then(|| format!("label-{cell}s"));
        let (is_link, empty, names) = match field.widget {
            Widget::Links(detail) => (true, field.placeholder(), Some(detail.map_or("lock-names", |_| "job-names").to_owned())),
            _ => (false, "Name".to_owned(), list("name")),
        };
        html! {
            @for row in rows {
                @let [name, kind, value] = ["name", "kind", "value"].map(|cell| field.cell(row, cell));
                @let places = match field.widget {
                    Widget::Links(_) => Vec::from_iter(filled.binary_search(&row).map(|item| format!("{path}[{item}]"))),
                    _ => vec![format!("{path}[{row}]"), format!("{path}.{}", self.typed.text(&name).trim())],
                };
                @let invalid = mistakes.iter().take(LISTED_MAX).any(|mistake| places.iter().any(|place| lies_in(&mistake.path, place))).then_some("true");
                @let text = self.typed.text(&value);
                div.row.link[is_link] {
                    input.mono name=(name) value=(self.typed.text(&name)) placeholder=(empty) aria-label={ (label) ": name" } list=[&names]
                        aria-invalid=[invalid] autofocus[self.focus == Some(name.as_str())] spellcheck="false" autocomplete="off" autocapitalize="off";
                    (self.kind(&kind, &label, field.of_row()))
                    @if let Widget::Links(detail) = field.widget {
                        (link_detail(detail, &value, text, invalid))
                    } @else if field.has_long_rows() {
                        textarea.mono name=(value) rows=(text.split('\n').count().min(TEXT_ROWS_MAX)) placeholder="Value" aria-label={ (label) ": value" }
                            aria-invalid=[invalid] spellcheck="false" autocapitalize="off" { "\n" (text) }
                    } @else {
                        input.mono name=(value) value=(text) placeholder="Value" aria-label={ (label) ": value" } list=[list("value")]
                            aria-invalid=[invalid] spellcheck="false" autocomplete="off" autocapitalize="off";
                    }
                    button name="remove_row" value={ (path) "[" (row) "]" } aria-label="Remove this row" title="Remove this row" { (icon("close")) }
                }
            }
            button.quiet name="add_row" value=(path) autofocus[self.focus == Some(path.as_str())] { (icon("plus")) "Add a row" }
        }
    }
}

/// The control beside the name of a job in `after` or `needs`.
fn link_detail(detail: Option<&str>, name: &str, text: &str, invalid: Option<&str>) -> Markup {
    let ends = [("", "has succeeded"), ("failure", "has failed"), ("done", "has any end")];
    // The YAML view can bring any text.
    let other = (text != "success" && ends.iter().all(|(value, _)| *value != text)).then_some((text, text));
    html! {
        @if detail == Some("on") {
            select name=(name) aria-label="Run if this job" {
                @for (value, words) in ends.into_iter().chain(other) { option value=(value) selected[value == text] { (words) } }
            }
        } @else if detail.is_some() {
            input name=(name) value=(text) placeholder="By due time" aria-label="Maximum age of the success" aria-invalid=[invalid] autocomplete="off";
        }
    }
}

/// A field for a date and a time forgets every other text.
fn fits_picker(text: &str) -> bool {
    let is_plain = !text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit() || b"-T:.".contains(&byte));
    text.is_empty() || is_plain && text.get(10..11) == Some("T") && (16..=23).contains(&text.len()) && text.parse::<DateTime>().is_ok()
}

/// An invisible copy of a field's text that underlines the error. If something is missing, underlines the position.
fn underlined(text: &str, (column, length): (usize, usize)) -> Markup {
    let (before, after): (Vec<_>, Vec<_>) = text.chars().enumerate().partition(|(index, _)| index + 1 < column);
    let part = |chars: &[(usize, char)]| chars.iter().map(|(_, char)| char).collect::<String>();
    let (wrong, rest) = after.split_at(length.min(after.len()));
    html! { span aria-hidden="true" { (part(&before)) mark { (part(wrong)) @if wrong.is_empty() { "\u{a0}" } } (part(rest)) } }
}
