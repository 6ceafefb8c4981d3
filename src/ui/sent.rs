//! A form that was refused: puts what the user has typed back into its page.
//!
//! This works on the finished page, so that it applies to every form, and no page has to care. It needs no parser for HTML, because maud
//! quotes all attributes, and escapes `<`, `>` and `"` in all texts.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};

use super::harmless::harmless;
use super::widgets::{icon, prose};

/// The hidden field with the page of a form. After an error, the address of the browser no longer tells it.
pub const BACK: &str = "back";
/// The field whose value no response repeats.
pub const WRITE_ONLY: &str = "secret_value";

/// The escaped values of each name. A form with rows can have thousands of names.
type Values = BTreeMap<String, Vec<String>>;

/// A form, as the browser has sent it.
pub struct Sent<'a> {
    /// The address of the form, with its query.
    pub action: &'a str,
    pub fields: &'a [(String, String)],
    /// The page of the form.
    pub back: &'a str,
}

/// Returns the page with the sent values in their fields, and with `why` above the form. None if the page has no such form, or if the form
/// has only buttons.
pub fn refill(page: &str, sent: &Sent, why: Option<&str>) -> Option<String> {
    let mut pieces = page.split('<');
    let start = pieces.next()?;
    let mut tags: Vec<Tag> = pieces.map(Tag::read).collect::<Option<_>>()?;
    let mut typed = Values::new();
    for (name, value) in sent.fields.iter().filter(|(name, _)| name != BACK && name != WRITE_ONLY) {
        typed.entry(escaped(name)).or_default().push(escaped(value));
    }
    let starts = (0..tags.len()).filter(|at| tags[*at].name == "form");
    let mut forms = starts.filter_map(|from| Some((from, from + tags[from..].iter().position(|tag| tag.name == "/form")?)));
    let (from, to) = forms.find(|(from, to)| is_form_of(&tags[*from..*to], &escaped(sent.action), &typed))?;
    fill(&mut tags[from..to], &typed);
    open_sections(&mut tags[..from]);
    if let Some(why) = why {
        tags[from - 1].text += &html! { div.notice.failed role="alert" { (icon("failed")) p { (prose(why)) } } }.into_string();
        tags[to - 1].text += &html! { input type="hidden" name=(BACK) value=(sent.back); }.into_string();
    }
    Some(harmless(tags.iter().fold(start.to_owned(), |page, tag| page + &tag.html())))
}

/// The error, if the page of the form can't be shown. It has a copy of the form, so that the user can send it again.
pub fn refused(sent: &Sent, why: &str, needs_sign_in: bool) -> Markup {
    let fields = || sent.fields.iter().filter(|(name, _)| name != BACK);
    html! {
        main #main.prose {
            h1 { "This did not work" }
            div.notice.failed role="alert" data-refusal {
                (icon("failed"))
                @if needs_sign_in {
                    p { "You are no longer signed in, so nothing has changed. " a href="/ui/sign-in" target="_blank" { "Sign in in a new tab" } ", and then send the form again." }
                } @else {
                    p { (prose(why)) }
                }
            }
            form.fields method="post" action=(sent.action) {
                details.fold {
                    summary { "Your input" }
                    div {
                        @for (name, value) in fields().filter(|(name, _)| name != WRITE_ONLY) {
                            @if value.is_empty() { input type="hidden" name=(name); }
                            @else { div.field { label { (name) textarea.mono name=(name) spellcheck="false" { "\n" (value) } } } }
                        }
                    }
                }
                @if fields().any(|(name, value)| name == WRITE_ONLY && !value.is_empty()) {
                    div.field { label { "The value, once more" textarea.mono name=(WRITE_ONLY) required spellcheck="false" autocomplete="off" {} } }
                }
                input type="hidden" name=(BACK) value=(sent.back);
                p.actions { button.primary { "Send it again" } a.button href=(sent.back) { "Cancel" } }
            }
        }
    }
}

fn escaped(text: &str) -> String {
    html! { (text) }.into_string()
}

/// Several forms of a page can have the same address. Only one of them has all the sent fields.
fn is_form_of(form: &[Tag], action: &str, typed: &Values) -> bool {
    let names: BTreeSet<&str> = form.iter().filter_map(|tag| tag.get("name")).collect();
    let is_sent = form[0].get("method") == Some("post") && form[0].get("action") == Some(action);
    is_sent && form.iter().any(Tag::is_field) && typed.keys().all(|name| names.contains(name.as_str()))
}

/// Hidden fields keep the values of the new page.
fn fill(form: &mut [Tag], typed: &Values) {
    let mut name = String::new();
    for tag in form.iter_mut().filter(|tag| tag.is_field() || tag.name == "option") {
        if tag.name != "option" {
            name = tag.get("name").unwrap_or_default().to_owned();
        }
        let mut values = typed.get(&name).into_iter().flatten();
        let is_chosen = values.clone().any(|value| value == tag.get("value").unwrap_or("on"));
        match (tag.name, tag.get("type"), values.next()) {
            ("option", ..) => tag.set("selected", is_chosen.then_some("")),
            ("input", Some("checkbox" | "radio"), _) => tag.set("checked", is_chosen.then_some("")),
            ("input", _, Some(value)) => tag.set("value", Some(value)),
            // Browsers drop the first line break.
            ("textarea", _, Some(value)) => tag.text = format!("\n{value}"),
            _ => {}
        }
    }
}

/// Opens the collapsed sections that have begun and not ended.
fn open_sections(before: &mut [Tag]) {
    let mut ended = 0;
    for tag in before.iter_mut().rev() {
        match tag.name {
            "/details" => ended += 1,
            "details" if ended > 0 => ended -= 1,
            "details" => tag.set("open", Some("")),
            _ => {}
        }
    }
}

/// A tag with the text up to the next one. Values and texts are escaped.
struct Tag<'a> {
    name: &'a str,
    /// Everything between `<` and `>`.
    head: String,
    text: String,
}

impl<'a> Tag<'a> {
    fn read(piece: &'a str) -> Option<Tag<'a>> {
        let (head, text) = piece.split_once('>')?;
        Some(Tag { name: head.split(' ').next()?, head: head.to_owned(), text: text.to_owned() })
    }

    /// An attribute without a value has the empty text.
    fn attributes(&self) -> Vec<(&str, &str)> {
        let mut parts = self.head[self.name.len()..].split('"');
        let mut found = Vec::new();
        while let Some(names) = parts.next() {
            for name in names.split_whitespace() {
                found.push(name.strip_suffix('=').map_or((name, ""), |name| (name, parts.next().unwrap_or_default())));
            }
        }
        found
    }

    fn get(&self, wanted: &str) -> Option<&str> {
        self.attributes().into_iter().find(|(name, _)| *name == wanted).map(|(_, value)| value)
    }

    /// None removes the attribute.
    fn set(&mut self, wanted: &str, value: Option<&str>) {
        let all = self.attributes().into_iter().filter(|(name, _)| *name != wanted).chain(value.map(|value| (wanted, value)));
        self.head = all.fold(self.name.to_owned(), |head, (name, value)| format!("{head} {name}=\"{value}\""));
    }

    /// Whether users type or choose something here.
    fn is_field(&self) -> bool {
        ["input", "select", "textarea"].contains(&self.name) && self.get("type") != Some("hidden")
    }

    fn html(&self) -> String {
        format!("<{}>{}", self.head, self.text)
    }
}
