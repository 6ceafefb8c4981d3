//! The pages for signing in, for tokens, and for access rules.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{copyable, icon, input, plural, prose, select, warnings};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::rights::identity::host;
use chrono_flow_model::rights::token;
use chrono_flow_model::{AccessRule, Grant, Permit, Reach, Rights, Role, Token, UnixMs, Warning};

/// A choice in the list `kind` of a form, with the label and the hint of a field for that choice.
pub(super) type Wording = (&'static str, &'static str, &'static str);

/// A field that only some kinds have. `styles/cluster.css` shows it with the words of the chosen kind.
pub(super) fn field_of_kinds(name: &str, value: &str, wordings: &[Wording]) -> Markup {
    html! {
        div.field data-kinds=(wordings.iter().map(|(kind, ..)| *kind).collect::<Vec<_>>().join(" ")) {
            label {
                @for (kind, label, _) in wordings { span data-kinds=(kind) { (label) } }
                input name=(name) value=(value) aria-describedby={ (name) "-hint" } spellcheck="false" autocomplete="off";
            }
            small id={ (name) "-hint" } { @for (kind, _, hint) in wordings { span data-kinds=(kind) { (prose(hint)) } } }
        }
    }
}

/// A secret that no later page shows.
pub(super) fn shown_once(about: &Markup, secret: &str) -> Markup {
    html! { div.notice.ready role="status" data-once { (icon("succeeded")) div { p { (about) } (copyable(secret)) } } }
}

/// `own` is the role of the reader.
fn role_on_folder(own: Role, folder: Option<&str>) -> Markup {
    let words = |role: Role| match role {
        Role::Viewer => "viewer: sees jobs and runs",
        Role::Operator => "operator: also runs and pauses jobs",
        Role::Editor => "editor: also creates and changes jobs",
        Role::Runner => "runner: only sees and starts jobs",
        Role::Owner => "owner: also manages tokens and targets",
        Role::Admin => "admin: may do everything",
    };
    html! {
        (select("role", "Role", Role::Viewer.name(), &Vec::from_iter(own.permits().roles().map(|role| (role.name(), words(role))))))
        (input("folder", "Folder", folder.unwrap_or_default(), &format!("The role applies to this folder and its subfolders.{}", if own == Role::Admin { " Empty: to everything." } else { "" })))
        (input("job", "Only this job", "", "Its whole name. The role then applies to this job instead of a folder, until the job moves or is deleted."))
    }
}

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
    /// The button that leads to `offered`: `revoke` with an id, or `person` with a name.
    pub revoking: (&'a str, &'a str),
    /// The tokens that were created through the one to revoke. If there are any, the page asks whether to revoke them too.
    pub offered: &'a [(String, Token)],
    /// The likely mistakes in the new token.
    pub warnings: &'a [Warning],
    /// The rights of a reader who is no admin.
    pub owner: Option<&'a Rights>,
}

pub fn tokens(page: &TokensPage, clock: &Clock) -> Markup {
    if !page.offered.is_empty() {
        return offer(page);
    }
    let made = page.made.and_then(token::read).and_then(|parts| page.tokens.iter().find(|(id, _)| id == parts.id));
    let expires_at = made.map(|(_, token)| token.expires_at);
    html! {
        main #main.settings {
            header.title { h1 { "Tokens" } }
            p.lead { "Tokens for the API and for these pages. " @if page.owner.is_some() { "Those that you create end no later than your own role." } @else { "The user that runs the server needs no token on the same machine." } }
            (warnings(page.warnings))
            @if let Some(made) = page.made {
                @let expiry = expires_at.map(|at| format!(" Expires: {} {}.", clock.when(at), clock.zone_words()));
                (shown_once(&html! { b { "Copy this token now." } " It is shown only once." (expiry.unwrap_or_default()) }, made))
            }
            @if let Some(wrong) = page.wrong { div.notice.failed role="alert" { (icon("failed")) p { (prose(wrong)) } } }
            @if page.tokens.is_empty() {
                div.empty { h2 { "There are no tokens yet" } p { "Create one for each colleague and each program." } }
            } @else {
                table.rows.nodes {
                    thead { tr { th { "Name" } th { "Role" } th { "Expires (" (clock.zone_words()) ")" } th.wide { "Created by" } th.wide { "Id" } th { span.hidden { "Change" } } } }
                    tbody { @for (id, token) in page.tokens { (row(id, token, page.owner.is_none() || token.is_from_owner(), clock)) } }
                }
            }
            h2 { "New token" }
            form.fields.two method="post" action="/ui/tokens" {
                (input("name", "Name", "", "Such as its user. The audit shows it for each change."))
                (select("days", "Expires", "90", &[("90", "in 90 days"), ("1", "in a day"), ("30", "in 30 days"), ("365", "in a year")]))
                @match page.owner.map(|rights| rights.with(Permit::Manage)) {
                    Some(own) => { (role_on_folder(Role::Owner, own.grants().iter().find_map(|grant| grant.folder.as_deref()))) }
                    None => { (role_on_folder(Role::Admin, None)) }
                }
                p.actions.full { button.primary name="make" value="yes" { "Create a token" } }
            }
        }
    }
}

fn offer(page: &TokensPage) -> Markup {
    let ((button, key), count) = (page.revoking, page.offered.len());
    let have_no_choice = page.offered.iter().all(|(_, token)| token.ends_with(key));
    let name = page.tokens.iter().find(|(known, _)| known == key).map_or(key, |(_, token)| &token.name);
    html! {
        main #main.prose {
            div.empty {
                h1 { "Also revoke the tokens that " bdi { (name) } " has created?" }
                ul { @for (id, token) in page.offered { li { b { bdi { (token.name) } } " " code { (id) } ": " (words(&token.grants)) } } }
                p { "They were created directly, or through each other. " @if have_no_choice { "The tokens of an owner end with the owner." } @else { "They work until you revoke them, or until they expire." } }
                form.actions method="post" action="/ui/tokens" {
                    input type="hidden" name=(button) value=(key);
                    button.primary name="cascade" value="yes" { "Revoke " (count) (plural(count, " token", " tokens")) " too" }
                    @if !have_no_choice { button name="cascade" value="no" { "Revoke only " bdi { (name) } } }
                    a.button href="/ui/tokens" { "Cancel" }
                }
            }
        }
    }
}

fn row(id: &str, token: &Token, may_revoke: bool, clock: &Clock) -> Markup {
    let is_over = token.expires_at <= clock.now();
    html! {
        tr {
            td { b { bdi { (token.name) } } @if token.is_session() { " " span.muted { "signed in with a browser" } } }
            td.say { (words(&token.grants)) }
            td { @if is_over { "expired" } @else { span.narrow { "expires " } @if token.expires_at == UnixMs::MAX { "never" } @else { (clock.when(token.expires_at)) } } }
            td.wide.muted { (token.made_by) }
            td.wide.muted { code { (id) } }
            td.end {
                form.actions method="post" action="/ui/tokens" {
                    @if token.subject.is_some() { button name="person" value=(token.name) { "Sign out everywhere" } }
                    @if may_revoke { button name="revoke" value=(id) { @if token.is_session() { "Sign out" } @else { "Revoke" } } } @else { span.muted { "from an admin" } }
                }
            }
        }
    }
}

fn words(grants: &[Grant]) -> String {
    grants.iter().map(Grant::to_string).collect::<Vec<_>>().join(", ")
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
    pub warnings: &'a [Warning],
    /// The reason why nothing was changed.
    pub wrong: Option<&'a str>,
    pub now: UnixMs,
}

pub fn access(page: &AccessPage) -> Markup {
    let here = |grants: &[Grant]| {
        let rights = Rights::of(grants.to_vec());
        let has_job = |folder| grants.iter().any(|grant| matches!(grant.reach(), Reach::Job(_, name) if split(name).0 == folder));
        page.folder.is_none_or(|folder| rights.over_folder(folder).has(Permit::See) || has_job(folder))
    };
    let rules: Vec<_> = page.rules.iter().filter(|rule| here(&rule.grants)).collect();
    let is_listed = |token: &&Token| page.folder.is_some() && token.expires_at > page.now && here(&token.grants);
    let tokens: Vec<_> = page.tokens.iter().map(|(_, token)| token).filter(is_listed).collect();
    let who: &[Wording] = &[
        ("group", "Group", "Its name at the identity provider."),
        ("person", "Person", "The email address, or the id at the identity provider."),
        ("program", "Name of the rule", "Such as `deploy`."),
    ];
    html! {
        main #main.settings {
            header.title { h1 { "Access" @if let Some(folder) = page.folder { " to " bdi { (folder) } } } }
            p.lead {
                @match page.provider {
                    Some(provider) => { "Access rules give roles to people who sign in with " (provider) ". A change applies at their next sign-in, after at most 12 hours." }
                    None => { "Access rules give roles to people and CI systems of an identity provider. Without " code { "--oidc-issuer" } ", people sign in with tokens." }
                }
            }
            @if let Some(wrong) = page.wrong { div.notice.failed role="alert" { (icon("failed")) p { (prose(wrong)) } } }
            (warnings(page.warnings))
            @if rules.is_empty() && tokens.is_empty() {
                div.empty { h2 { "There are no access rules" @if page.folder.is_some() { " for this folder" } } p { "People with " a href="/ui/tokens" { "a token" } " need none." } }
            } @else {
                table.rows.nodes {
                    thead { tr { th { "Who" } th { "Role" } th { span.hidden { "Change" } } } }
                    tbody {
                        @for rule in rules {
                            tr {
                                td.say { (about(rule)) }
                                td.say { (words(&rule.grants)) }
                                td.end { form.actions method="post" action="/ui/access" { button name="delete" value=(rule.name) { "Delete" } } }
                            }
                        }
                        @for token in tokens {
                            tr {
                                td.say { b { bdi { (token.name) } } " " span.muted { @if token.is_session() { "signed in with a browser" } @else { "token" } } }
                                td.say { (words(&token.grants)) }
                                td.end { div.actions { a.button href="/ui/tokens" { "Tokens" } } }
                            }
                        }
                    }
                }
            }
            h2 { "Grant access" }
            form.fields.two method="post" action="/ui/access" {
                (select("kind", "To", "group", &[("group", "A group"), ("person", "A person"), ("program", "A CI system, such as GitHub Actions")]))
                (field_of_kinds("who", "", who))
                (field_of_kinds("issuer", "", &[("program", "Issuer of its ID tokens", "Such as `https://token.actions.githubusercontent.com`.")]))
                (field_of_kinds("claims", "", &[("program", "Claims that it must have", "Such as `repository=shop/jobs, ref=refs/heads/main`.")]))
                (role_on_folder(Role::Admin, page.folder))
                p.actions.full { button.primary { "Grant" } }
            }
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
