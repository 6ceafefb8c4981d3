//! The caller of a request: who it is, and which rights it has.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use hyper::header::{HeaderValue, WWW_AUTHENTICATE};

use crate::message::problem::Problem;
use chrono_flow_interface::Requester;
use chrono_flow_model::rights::actor;
use chrono_flow_model::rights::identity::host;
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{ErrorCode, Grant, Identity, Permit, Rights, UnixMs};

/// How long a browser stays signed in.
pub const SESSION_MS: i64 = 12 * HOUR_MS;

#[derive(Clone, PartialEq, Debug)]
pub struct Caller {
    /// The name in revisions and in the audit.
    pub name: Box<str>,
    pub address: IpAddr,
    /// The id of the token.
    pub token: Option<Box<str>>,
    /// Set if an identity provider has identified the caller, so that there is no token of this server.
    pub identity: Option<Arc<Identity>>,
    /// Whether this is the session of a browser.
    pub is_session: bool,
    pub expires_at: Option<UnixMs>,
    pub rights: Rights,
}

impl Caller {
    pub fn without_token(name: &str, address: IpAddr, rights: Rights) -> Caller {
        Caller { name: name.into(), address, token: None, identity: None, is_session: false, expires_at: None, rights }
    }

    pub fn nobody() -> Caller {
        Caller::without_token(actor::NOBODY, Ipv4Addr::UNSPECIFIED.into(), Rights::default())
    }

    /// A caller with the rights that the rules give to this identity.
    pub fn of_identity(grants: Vec<Grant>, identity: Identity, address: IpAddr) -> Result<Caller, Problem> {
        let name = actor::distinct(&identity.name(), &format!("identity at {}", host(&identity.issuer)));
        if grants.is_empty() {
            let groups = identity.groups();
            let groups = if groups.is_empty() { "no groups".to_owned() } else { format!("the groups {}", groups.join(", ")) };
            return Err(Problem::forbidden(format!("no access rule is for {name}, with {groups}. Ask an admin to create one")));
        }
        Ok(Caller { identity: Some(Arc::new(identity)), ..Caller::without_token(&name, address, Rights::of(grants)) })
    }

    /// Whether the caller was identified by a token, a session or a provider, which can expire.
    pub fn is_known(&self) -> bool {
        self.token.is_some() || self.identity.is_some()
    }

    /// Refuses callers that have this permit nowhere. `guard` checks the folder later.
    pub fn check(&self, needed: Permit) -> Result<(), Problem> {
        // The role `admin` must apply to everything, because its actions affect all users.
        let own = if needed == Permit::Administer { self.rights.over_all() } else { self.rights.over_any() };
        if own.has(needed) {
            Ok(())
        } else if self.is_known() {
            Err(Problem::forbidden(format!("this needs {}, which {} does not have", needed.in_words(), self.name)))
        } else {
            Err(stranger())
        }
    }

    /// Whether the caller may see and do everything.
    pub fn may_do_all(&self) -> bool {
        self.rights.over_all().has(Permit::Administer)
    }

    /// `request` is method, path and `Idempotency-Key`. The same key of another caller means another request.
    pub fn requester(&self, request: Option<String>) -> Requester {
        let own = self.token.as_deref().map(str::to_owned).or_else(|| self.identity.as_ref().map(|identity| identity.subject()));
        let key = match own {
            Some(own) => request.map(|request| format!("{own} {request}")),
            None => request,
        };
        Requester { author: self.name.to_string(), address: self.address.to_string(), key }
    }
}

pub fn unauthenticated(code: ErrorCode, detail: &str) -> Problem {
    let scheme = HeaderValue::from_static("Bearer realm=\"chrono-flow\"");
    Problem::new(code, detail).header(WWW_AUTHENTICATE, scheme)
}

fn stranger() -> Problem {
    unauthenticated(ErrorCode::TokenNeeded, "this request needs a token. Send it in the header `Authorization: Bearer cflow_…`")
}
