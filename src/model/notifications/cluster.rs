//! The messages for a change of the cluster's alarms. Each alarm begins and ends by itself, but many with one code share a message.

use std::collections::BTreeMap;

use crate::ClusterTrouble;
use crate::trouble::{SINGLES_MAX, and_others, for_each};

/// Ends the kind in the code of an alarm that stands for many. Its subject is its time, so that each group opens an incident of its own.
const GROUP: char = '*';

impl ClusterTrouble {
    /// The code without its subject.
    #[doc(hidden)]
    pub fn kind(&self) -> &str {
        self.code.split_once(' ').map_or(&self.code, |(kind, _)| kind.trim_end_matches(GROUP))
    }

    #[doc(hidden)]
    pub fn subject(&self) -> &str {
        self.code.split_once(' ').map_or("", |(_, subject)| subject)
    }

    /// Whether it stands for a message about many alarms.
    #[doc(hidden)]
    pub fn is_group(&self) -> bool {
        self.code[self.kind().len()..].starts_with(GROUP)
    }

    /// The last word on an alarm whose cause remains.
    #[doc(hidden)]
    pub fn given_up(self) -> ClusterTrouble {
        let advice = "The cause remains, but Chrono-Flow no longer waits for it to end, and no longer shows it.".into();
        ClusterTrouble { sentence: format!("Given up: {}", self.sentence).into(), advice, ..self }
    }
}

/// The alarms as messages name them: few with one code each by itself, and many as one.
pub fn bundled(alarms: &[ClusterTrouble]) -> Vec<ClusterTrouble> {
    let mut by_kind: BTreeMap<&str, Vec<&ClusterTrouble>> = BTreeMap::new();
    alarms.iter().for_each(|alarm| by_kind.entry(alarm.kind()).or_default().push(alarm));
    let bundle = |(kind, alike): (&str, Vec<&ClusterTrouble>)| {
        if alike.len() <= SINGLES_MAX {
            return Vec::from_iter(alike.into_iter().cloned());
        }
        let others = Vec::from_iter(alike[1..].iter().map(|alarm| alarm.subject()));
        let (sentence, advice) = (and_others(&alike[0].sentence, &others).into(), for_each(&alike[0].advice).into());
        vec![ClusterTrouble { code: format!("{kind}{GROUP} {}", alike[0].since).into(), sentence, advice, since: alike[0].since }]
    };
    by_kind.into_iter().flat_map(bundle).collect()
}
