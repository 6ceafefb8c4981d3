//! The pages for signing in, for tokens, and for access rules.

use maud::{Markup, html};

use crate::model::identity::host;
use crate::model::{AccessRule, Grant, Rights, Role, Token, UnixMs};

use super::{Clock, icon};

/// The data of the page to sign in.
pub struct SignIn<'a> {
    /// The reason why the last attempt failed.
    pub wrong: Option<&'a str>,
    /// The display name of the identity provider.
    pub provider: Option<&'a str>,
    pub is_away: bool,
}

pub fn sign_in(page: &SignIn) -> Markup {
    html! {
        main #main .login {
            span {}
            div {
                h1.brand { (icon("logo")) "Chrono-Flow" }
                @if let Some(wrong) = page.wrong { p.failed role="alert" { (wrong) } }
                @if let Some(provider) = page.provider {
                    form method="post" action="/ui/sign-in/provider" data-plain { button.primary { "Sign in with " (provider) } }
                    @if page.is_away {
                        p.skipped role="status" { (provider) " is unreachable. You can sign in with a token." }
                    }
                }
                form method="post" action="/ui/sign-in" data-plain {
                    // With this field, browsers save the token for this server.
                    input name="username" value="token" autocomplete="username" hidden;
                    label { "Token " input type="password" name="token" autocomplete="current-password" placeholder="cflow_…" required autofocus[page.provider.is_none()]; }
                    button.primary[page.provider.is_none()] { @if page.provider.is_some() { "Sign in with a token" } @else { "Sign in" } }
                }
                @if page.provider.is_none() {
                    p.muted { "To create a token, run on the server: " code { "chrono-flow token create NAME --role viewer" } }
                }
            }
            footer { p { "Every run that was due is accounted for." } }
        }
    }
}

/// Leads to another page. The link is for browsers that don't follow it automatically.
pub fn going_on(address: &str) -> Markup {
    html! { main #main .login { span {} p { a href=(address) { "Continue" } } footer {} } }
}

/// The data of the page with tokens.
pub struct TokensPage<'a> {
    /// By id.
    pub tokens: &'a [(String, Token)],
    /// The text of a new token.
    pub made: Option<&'a str>,
    /// The reason why no token was created.
    pub wrong: Option<&'a str>,
}

pub fn tokens(page: &TokensPage, clock: &Clock) -> Markup {
    html! {
        main #main {
            header.title { h1 { "Tokens" } }
            p.lead { "Tokens for the API and for these pages. The user that runs the server needs no token on the same machine." }
            @if let Some(made) = page.made {
                div.notice.ready role="status" { (icon("succeeded")) p { "Copy this token now. It is shown only once: " code { (made) } } }
            }
            @if let Some(wrong) = page.wrong { div.notice.failed role="alert" { (icon("failed")) p { (wrong) } } }
            table.rows {
                thead { tr { th { "Name" } th { "Role" } th { "Expires" } th.wide { "Created by" } th.wide { "Id" } th { span.hidden { "Change" } } } }
                tbody { @for (id, token) in page.tokens { (row(id, token, clock)) } }
            }
            h2 { "New token" }
            form.filters method="post" action="/ui/tokens" {
                input name="name" placeholder="Name, such as its user" aria-label="Name" required;
                select name="role" aria-label="Role" { @for role in Role::ALL { option value=(role.name()) { (role.name()) } } }
                input name="folder" placeholder="Folder, or empty for all" aria-label="Folder";
                select name="days" aria-label="Expires" {
                    @for (days, words) in [(90, "for 90 days"), (1, "for a day"), (30, "for 30 days"), (365, "for a year")] { option value=(days) { (words) } }
                }
                button.primary name="make" value="yes" { "Create a token" }
            }
        }
    }
}

fn row(id: &str, token: &Token, clock: &Clock) -> Markup {
    let is_over = token.expires_at <= clock.now();
    html! {
        tr {
            td { b { (token.name) } @if token.is_session() { " " span.muted { "signed in with a browser" } } }
            td { (words(&token.grants)) }
            td { @if is_over { "expired" } @else if token.expires_at == UnixMs::MAX { "never" } @else { (clock.when(token.expires_at)) } }
            td.wide.muted { (token.made_by) }
            td.wide.muted { code { (id) } }
            td.end {
                form method="post" action="/ui/tokens" {
                    @if token.subject.is_some() { button.quiet name="person" value=(token.name) { "Sign out everywhere" } }
                    button.quiet name="revoke" value=(id) { @if token.is_session() { "Sign out" } @else { "Revoke" } }
                }
            }
        }
    }
}

fn words(grants: &[Grant]) -> String {
    let one = |grant: &Grant| format!("{} on {}", grant.role.name(), grant.folder.as_deref().unwrap_or("everything"));
    grants.iter().map(one).collect::<Vec<_>>().join(", ")
}

/// The data of the page with access rules.
pub struct AccessPage<'a> {
    pub rules: &'a [AccessRule],
    /// By id.
    pub tokens: &'a [(String, Token)],
    /// Shows only access to this folder.
    pub folder: Option<&'a str>,
    /// The display name of the identity provider.
    pub provider: Option<&'a str>,
    /// The reason why nothing was changed.
    pub wrong: Option<&'a str>,
    pub now: UnixMs,
}

pub fn access(page: &AccessPage) -> Markup {
    let here = |grants: &[Grant]| {
        let rights = Rights::of(grants.to_vec());
        page.folder.map_or(rights.somewhere(), |folder| rights.on_folder(folder))
    };
    let tokens = page.tokens.iter().filter(|(_, token)| page.folder.is_some() && token.expires_at > page.now);
    html! {
        main #main {
            header.title { h1 { "Access" @if let Some(folder) = page.folder { " to " bdi { (folder) } } } }
            p.lead {
                @match page.provider {
                    Some(provider) => { "Access rules give roles to people who sign in with " (provider) ". A change applies at their next sign-in, after at most 12 hours." }
                    None => { "Access rules give roles to people and CI systems of an identity provider. Without " code { "--oidc-issuer" } ", people sign in with tokens." }
                }
            }
            @if let Some(wrong) = page.wrong { div.notice.failed role="alert" { (icon("failed")) p { (wrong) } } }
            table.rows {
                thead { tr { th { "Who" } th { "Role" } th { span.hidden { "Change" } } } }
                tbody {
                    @for rule in page.rules.iter().filter(|rule| here(&rule.grants).is_some()) {
                        tr {
                            td { (about(rule)) }
                            td { (words(&rule.grants)) }
                            td.end { form method="post" action="/ui/access" { button.quiet name="delete" value=(rule.name) { "Delete" } } }
                        }
                    }
                    @for (_, token) in tokens.filter(|(_, token)| here(&token.grants).is_some()) {
                        tr {
                            td { b { bdi { (token.name) } } " " span.muted { @if token.is_session() { "signed in with a browser" } @else { "token" } } }
                            td { (words(&token.grants)) }
                            td.end { a.button.quiet href="/ui/tokens" { "Tokens" } }
                        }
                    }
                }
            }
            h2 { "Grant access" }
            form.filters method="post" action="/ui/access" {
                select name="kind" aria-label="Kind" { option value="group" { "Group" } option value="person" { "Person" } }
                input name="who" placeholder="Name of the group, or email address" aria-label="Who" required;
                select name="role" aria-label="Role" { @for role in Role::ALL { option value=(role.name()) { (role.name()) } } }
                input name="folder" value=[page.folder] placeholder="Folder, or empty for all" aria-label="Folder";
                button.primary { "Grant" }
            }
            p.muted { "For CI systems such as GitHub Actions, create a rule with " code { "chrono-flow access set" } "." }
        }
    }
}

/// The group or person that a rule is about.
fn about(rule: &AccessRule) -> Markup {
    html! {
        @if let Some(group) = &rule.group { span.muted { "group " } b { bdi { (group) } } " " }
        @if let Some(person) = &rule.person { b { bdi { (person) } } " " }
        @for (claim, value) in &rule.claims { span.muted { (claim) " " } b { bdi { (value) } } " " }
        @if let Some(issuer) = &rule.issuer { span.muted { "from " (host(issuer)) } }
    }
}
