//! The client commands for rights and the audit: `token`, `access` and `audit`.

use std::path::PathBuf;

use clap::Subcommand;

use chrono_flow_model::Role;
use chrono_flow_model::input::words;

#[derive(Subcommand, Debug)]
pub enum TokenCommand {
    /// List API tokens and browser sessions.
    List,
    /// Create an API token, and print it. It can't be shown again.
    Create {
        /// The name of the token, such as its user. The audit log shows it for each change.
        name: String,
        /// viewer: sees jobs and runs; operator: also runs, cancels and pauses; editor: also writes jobs; owner: also manages tokens and
        /// targets; admin: may do everything; runner: only sees and starts jobs.
        #[arg(long, value_name = "ROLE", value_parser = role)]
        role: Role,
        /// Only in this folder and beneath it (repeatable).
        #[arg(long = "folder", value_name = "FOLDER")]
        folders: Vec<String>,
        /// Only for the job with this name, until it moves to another folder or is deleted (repeatable).
        #[arg(long = "job", value_name = "JOB")]
        jobs: Vec<String>,
        /// When the token expires: `12h`, `30d` or RFC 3339. Default: in 90 days.
        #[arg(long, value_name = "TIME")]
        expires: Option<String>,
    },
    /// Revoke tokens. Their open connections end.
    #[command(arg = super::values::ignored_yes())]
    Revoke {
        /// The name or id of the token, from `token list`.
        #[arg(value_name = "TOKEN", required_unless_present = "person")]
        tokens: Vec<String>,
        /// Sign this person out of all browsers. Use the name from `token list`.
        #[arg(long, value_name = "NAME")]
        person: Option<String>,
        /// Also revoke the tokens that they have created, directly or through other tokens. Without this flag, a terminal asks.
        #[arg(long)]
        cascade: bool,
    },
}

#[derive(Subcommand, Debug)]
pub enum AccessCommand {
    /// List access rules.
    List,
    /// Create or replace an access rule from flags, from a file, or from both. Flags override the file.
    Set {
        /// The name of the rule.
        name: String,
        /// The rule is for the members of this group.
        #[arg(long, value_name = "GROUP")]
        group: Option<String>,
        /// The rule is for the person with this email address, or with this id at the provider (`sub`).
        #[arg(long, value_name = "PERSON")]
        person: Option<String>,
        /// The rule is for ID tokens with this claim, such as repository=kranich/billing (repeatable).
        #[arg(long = "claim", value_name = "CLAIM=VALUE")]
        claims: Vec<String>,
        /// The provider that signs the ID tokens. Default: the provider for signing in (--oidc-issuer).
        #[arg(long, value_name = "URL")]
        issuer: Option<String>,
        /// viewer: sees jobs and runs; operator: also runs, cancels and pauses; editor: also writes jobs; owner: also manages tokens and
        /// targets; admin: may do everything; runner: only sees and starts jobs.
        #[arg(long, value_name = "ROLE", value_parser = role)]
        role: Option<Role>,
        /// Only in this folder and beneath it (repeatable).
        #[arg(long = "folder", value_name = "FOLDER", requires = "role")]
        folders: Vec<String>,
        /// Only for the job with this name, until it moves to another folder or is deleted (repeatable).
        #[arg(long = "job", value_name = "JOB", requires = "role")]
        jobs: Vec<String>,
        /// A YAML or JSON file with the fields of the rule, or `-` for standard input.
        #[arg(short, long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Delete access rules. People who are signed in stay signed in. `token revoke --person` signs them out.
    #[command(arg = super::values::ignored_yes())]
    Delete {
        #[arg(value_name = "RULE", required = true)]
        rules: Vec<String>,
    },
}

fn role(text: &str) -> Result<Role, String> {
    words::choose(text, Role::EVERY, Role::name).ok_or("allowed: viewer, operator, editor, admin, runner, owner".into())
}

#[derive(Subcommand, Debug)]
pub enum AuditCommand {
    /// List changes, newest first.
    List {
        /// The maximum number of changes. 0: all changes.
        #[arg(short = 'n', long, value_name = "N", default_value_t = 100)]
        count: u64,
    },
    /// Check that nobody has changed or removed records of the audit log. Exit code: 0 if all are intact, otherwise 1.
    Verify,
}
