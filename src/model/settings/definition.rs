//! The parts of the definition of a kind of setting.

use std::marker::PhantomData;

use serde::Serialize;

use crate::Permit;

/// A kind of setting with values of type `V`. The writer `W` is [`Server`] or [`Users`].
pub struct Setting<V: ?Sized, W> {
    /// Logs, snapshots and backups have it, so it never changes.
    pub name: &'static str,
    /// The cluster writes it from this level on. If an older controller must not ignore it, that is the newest level.
    pub level: u32,
    pub backup: Backup,
    pub writer: W,
    /// Private, so that every kind is in the list of all kinds.
    pub(super) value: PhantomData<V>,
}

// A derived one would ask the same of the value.
impl<V: ?Sized, W: Copy> Copy for Setting<V, W> {}

impl<V: ?Sized, W: Copy> Clone for Setting<V, W> {
    fn clone(&self) -> Self {
        *self
    }
}

/// Any kind of setting, without its types.
pub type AnySetting = Setting<str, Option<Users>>;

/// The way of a setting into the database and its backups, and from there into a new ledger (PROTOCOL A5, F8).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Backup {
    Whole,
    /// It lets somebody in, so `restore --without-credentials` leaves it out.
    Credential,
    /// The value means something only in this ledger. A new one gets this text.
    ResetTo(&'static str),
    /// A restore reads it, but it is no setting of the new ledger.
    NotImported,
    /// It describes this ledger, or something that this ledger has observed.
    Never,
}

/// Only the server writes the setting.
#[derive(Clone, Copy)]
pub struct Server;

/// Users change the setting.
#[derive(Clone, Copy)]
pub struct Users {
    pub right: Right,
    pub set: Action,
    pub delete: Action,
    /// None if `apply` and `export` leave it out.
    pub document: Option<Document>,
}

impl Server {
    pub(super) const fn users(self) -> Option<Users> {
        None
    }
}

impl Users {
    pub(super) const fn users(self) -> Option<Users> {
        Some(self)
    }

    /// The name in the audit of a change that leaves a value, or none.
    pub fn action(&self, has_value: bool) -> &'static str {
        if has_value { self.set.0 } else { self.delete.0 }
    }
}

/// The least right that a change needs.
#[derive(Clone, Copy)]
pub enum Right {
    Admin,
    /// The key is a folder.
    OnFolder(Permit),
    /// The object has a name like that of a job, and lies in the folder of that name.
    OnName(Permit),
}

impl Right {
    pub fn permit(self) -> Permit {
        match self {
            Right::Admin => Permit::Administer,
            Right::OnFolder(permit) | Right::OnName(permit) => permit,
        }
    }
}

/// An action in the audit: its name, and its words before the object.
pub type Action = (&'static str, &'static str);

/// The kinds of documents for settings. The crate `api` describes each.
#[derive(Clone, Copy)]
pub enum Document {
    Target,
    Notifications,
    Access,
    Folder,
    Lock,
    Calendar,
    Hook,
}

/// The value of a setting. It is stored as JSON, but a `str` as it is.
pub trait SettingValue {
    fn to_text(&self) -> serde_json::Result<String>;
}

impl<T: Serialize> SettingValue for T {
    fn to_text(&self) -> serde_json::Result<String> {
        serde_json::to_string(self)
    }
}

impl SettingValue for str {
    fn to_text(&self) -> serde_json::Result<String> {
        Ok(self.to_owned())
    }
}
