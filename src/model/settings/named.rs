//! Settings of any kind, as texts by their names.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The kind and the name of a setting.
pub type Name = (Box<str>, Box<str>);
pub type Settings = BTreeMap<Name, Arc<str>>;

/// Names a setting for people. Anybody with access to the database may have written the name.
pub fn in_words((kind, name): &Name) -> String {
    const CHARS_MAX: usize = 100;
    format!("{kind} {name}").trim_end().escape_debug().take(CHARS_MAX).collect()
}
