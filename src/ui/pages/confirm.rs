//! The page that asks for confirmation before an action that can't be undone, or that affects many jobs.
//! Another page reports an action that failed for some jobs.

use maud::{Markup, html};

use crate::widgets::prose;

pub struct Question<'a> {
    pub title: &'a str,
    /// The explanation of the action.
    pub text: &'a str,
    /// The names of the affected objects.
    pub names: &'a [String],
    /// The address of the form, and its fields.
    pub action: &'a str,
    pub fields: &'a [(&'a str, String)],
    pub yes: &'a str,
    pub no: &'a str,
    /// The address for `no`.
    pub back: &'a str,
}

pub fn confirm(question: &Question) -> Markup {
    html! {
        main #main.prose {
            div.empty {
                h1 { (question.title) }
                @if !question.names.is_empty() { ul { @for name in question.names { li { b { bdi { (name) } } } } } }
                p { (question.text) }
                form.actions method="post" action=(question.action) {
                    @for (name, value) in question.fields { input type="hidden" name=(name) value=(value); }
                    button.primary { (question.yes) }
                    a.button href=(question.back) { (question.no) }
                }
            }
        }
    }
}

/// `failed` has the name of each job, and the reason.
pub fn partly_done(title: &str, failed: &[(String, &str)], back: &str) -> Markup {
    html! {
        main #main.prose {
            div.empty {
                h1 { (title) }
                ul { @for (name, why) in failed { li { b { bdi { (name) } } ": " bdi { (prose(why)) } } } }
                p { "It worked for all jobs that are not listed." }
                p.actions { a.button href=(back) { "Back to the jobs" } }
            }
        }
    }
}
