//! The form of a hook, and the questions before its deletion and before a new key.

use std::collections::BTreeMap;

use maud::{Markup, html};

use crate::pages::confirm::{Question, confirm};
use crate::sent::WRITE_ONLY;
use crate::widgets::{input, prose, select};
use chrono_flow_model::hooks::{Hook, HookInfo, Verify};

pub(super) fn sender(verify: Verify) -> &'static str {
    match verify {
        Verify::Token => "Any, with the key as its token",
        Verify::Github => "GitHub",
        Verify::Gitlab => "GitLab",
        Verify::Standard => "Standard Webhooks",
    }
}

pub(super) fn form(edited: Option<&HookInfo>) -> Markup {
    let hook = edited.map_or_else(|| Hook::of_job(String::new()), |info| info.hook.clone());
    html! {
        section #set {
            h2 { @if let Some(info) = edited { "Edit " bdi { (info.name) } } @else { "New hook" } }
            form.fields method="post" action="/ui/hooks" {
                @if let Some(info) = edited { input type="hidden" name="edit" value=(info.name); }
                @else { (input("name", "Name", "", "The folder and the name, as in `shop/push`. It is the end of the URL.")) }
                (input("job", "Job", &hook.job, "The whole name. A call starts its later steps, too."))
                (select("verify", "Sender", hook.verify.name(), &Verify::ALL.map(|verify| (verify.name(), sender(verify)))))
                (pairs("parameters", "Parameters", &hook.parameters, "One on each line, with a JSON pointer: `COMMIT=/after`."))
                (pairs("when", "Conditions", &hook.when, "One on each line: `/ref=refs/heads/main`. A call must meet all."))
                (input("rate_per_minute", "Deliveries per minute", &hook.rate_per_minute.to_string(), "The server refuses more."))
                (input(WRITE_ONLY, "The sender’s own key", "", "Optional. Without it, a new hook gets a key, and an existing one keeps its key."))
                p.actions { button.primary { "Save the hook" } }
            }
        }
    }
}

pub fn lines(pairs: &BTreeMap<String, String>) -> String {
    Vec::from_iter(pairs.iter().map(|(name, value)| format!("{name}={value}"))).join("\n")
}

fn pairs(name: &str, label: &str, values: &BTreeMap<String, String>, hint: &str) -> Markup {
    html! {
        div.field {
            label { (label) textarea.mono name=(name) rows="2" aria-describedby={ (name) "-hint" } spellcheck="false" { (lines(values)) } }
            small id={ (name) "-hint" } { (prose(hint)) }
        }
    }
}

pub fn ask_to_delete(hook: &HookInfo) -> Markup {
    ask(hook, "delete", "Delete the hook", "Its key stops working. Deliveries that it has accepted still run.")
}

pub fn ask_for_new_key(hook: &HookInfo) -> Markup {
    ask(hook, "new_key", "Replace the key", "The old key stops working at once. Calls are refused until the sender has the new one.")
}

fn ask(hook: &HookInfo, field: &str, yes: &str, text: &str) -> Markup {
    confirm(&Question {
        title: &format!("{yes}?"),
        text,
        names: std::slice::from_ref(&hook.name),
        action: "/ui/hooks",
        fields: &[(field, hook.name.clone())],
        yes,
        no: "Keep it",
        back: "/ui/hooks",
    })
}
