//! The public paths of the library as releases have them. A program that was written against a release still compiles.
//!
//! This is the only list of them. Each module that has lost a public name calls `released_paths!` with its own path. The library itself
//! does not use these names.

/// A hidden module with the public items of the module at the new path, and with the old names of some of them.
macro_rules! moved {
    ($old:ident = $($new:ident)::+ $(, $old_name:ident = $item:ident)*) => {
        #[doc(hidden)]
        pub mod $old {
            pub use $($new)::+::*;
            $(renamed!($old_name = $item);)*
        }
    };
}

/// Hidden old names for items of this module.
macro_rules! renamed {
    ($($old_name:ident = $item:ident),+) => {
        #[doc(hidden)]
        pub use self::{$($item as $old_name),+};
    };
}

macro_rules! released_paths {
    (crate) => {
        moved!(authority = crate::tls::authority);
        moved!(clock = crate::os::clock);
        moved!(controller = crate::node::controller);
        moved!(failpoint = crate::testing::failpoint);
        moved!(health = crate::node::healthcheck);
        moved!(membership = crate::node::worker::identity);
        moved!(metrics = crate::telemetry::metrics);
        moved!(mutation = crate::testing::mutation);
        moved!(premises = crate::node::self_check, Premises = SelfCheck);
        moved!(privacy = crate::os::privacy);
        moved!(role = crate::node::setup);
        moved!(secrets = crate::os::secrets);
        moved!(shutdown = crate::os::shutdown);
        moved!(standalone = crate::node::standalone);
        moved!(worker = crate::node::worker);
    };
    (engine) => {
        moved!(desk = crate::engine::notify_queue, Desk = NotifyQueue);
        moved!(due = crate::engine::query::due);
        moved!(plan = crate::engine::query::plan);
        moved!(search = crate::engine::query::search);
        moved!(upcoming = crate::engine::query::upcoming);
        moved!(verdict = crate::engine::query::troubles, Premises = HostFacts);
    };
    (model) => {
        renamed!(Standing = DeliveryState);
        moved!(access = crate::model::rights::access);
        moved!(actor = crate::model::rights::actor);
        moved!(audit = crate::model::rights::audit);
        moved!(cores = crate::model::jobs::cores);
        moved!(ending = crate::model::runs::ending);
        moved!(folder = crate::model::jobs::folder);
        moved!(folder_change = crate::model::rights::folder_change);
        moved!(identity = crate::model::rights::identity);
        moved!(invitation = crate::model::rights::invitation);
        #[doc(hidden)]
        pub mod job {
            pub use crate::model::jobs::{revision::*, spec::*};
        }
        moved!(job_rules = crate::model::jobs::rules);
        moved!(namer = crate::model::jobs::namer);
        moved!(notify = crate::model::notifications::rules);
        moved!(output = crate::model::runs::output);
        moved!(run = crate::model::runs::run);
        moved!(spec_text = crate::model::jobs::spec_text);
        moved!(target = crate::model::notifications::target, Standing = DeliveryState);
        moved!(token = crate::model::rights::token);
    };
    (agent) => {
        moved!(calls = crate::agent::cluster::calls);
        moved!(clock = crate::os::clock);
        moved!(links = crate::agent::cluster::links);
        moved!(request = crate::agent::http_request);
        moved!(tasks = crate::agent::cluster::tasks);
    };
    (rpc) => {
        moved!(admission = crate::rpc::services::admission);
        moved!(callers = crate::released::rpc::callers);
        moved!(credentials = crate::rpc::auth::credentials);
        moved!(dial = crate::rpc::tcp::dial);
        moved!(handshake = crate::released::rpc::handshake);
        moved!(listen = crate::rpc::tcp::listen);
        moved!(peer = crate::rpc::services::peer, Standing = PeerState, AskerStanding = CallerState);
        moved!(secret = crate::rpc::auth::secret);
        moved!(wire = crate::rpc::services::wire);
    };
    (engine::api) => {
        renamed!(Asker = Requester);
        #[doc(hidden)]
        pub use crate::released::engine::Engine;
    };
    (engine::core) => {
        renamed!(Plan = TurnCommands);
    };
    (http) => {
        #[doc(hidden)]
        pub use crate::released::services::Services;
    };
    (ledger) => {
        renamed!(Half = PartialDecision, Stranger = ForeignRun, Tell = NotificationUpdate);
    };
    (level) => {
        /// No build pretends to be a version without TLS.
        #[doc(hidden)]
        pub fn is_earlier_version() -> bool {
            false
        }
    };
    (store) => {
        renamed!(Standing = Claim);
        #[doc(hidden)]
        pub use crate::released::store::Store;
    };
    (ui) => {
        renamed!(Told = Explained);
    };
}
