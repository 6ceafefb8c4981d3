//! Decides what a controller with an empty directory is: a founder, a new member, or a member with a wiped disk (PROTOCOL G1).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use uuid::Uuid;

use chrono_flow_model::{ClusterId, NodeId};
use chrono_flow_rpc::link::Dial;
use chrono_flow_rpc::services::peer::{CallerState, PeerState};
use chrono_flow_rpc::within;

use super::{Addresses, client};

/// The timeout for the answer of one peer.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause between two rounds of questions.
const ASK_EVERY: Duration = Duration::from_millis(300);
/// How often the log names the controllers that this one waits for.
const SAY_EVERY: Duration = Duration::from_secs(10);

/// The role in which to start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Founding {
    /// Found a cluster, with all configured controllers as voters. `cluster` is set if a peer has founded it already.
    Found { cluster: Option<ClusterId> },
    /// Join a cluster: start empty, without being a seed member, and wait for data from the leader.
    Join { cluster: ClusterId },
}

/// The reason why this controller must not start.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum FoundingError {
    #[error(
        "the data directory of controller {own} is empty, but the cluster knows this controller with another one ({store}, says controller \
         {by}). If the old directory still exists, start with it. Otherwise run `chrono-flow cluster replace {own}` against a running \
         controller, and start this one again. If more than half of the controllers are lost, stop the others, and run \
         `chrono-flow recover` there"
    )]
    Wiped { own: NodeId, by: NodeId, store: Uuid },
    #[error(
        "the controllers in --cluster belong to different clusters: {} to {}, {} to {}. Correct --cluster",
        one.0, one.1, other.0, other.1
    )]
    Mixed { one: (NodeId, ClusterId), other: (NodeId, ClusterId) },
}

/// Asks all configured peers until the role of controller `own` is clear. `dial` must be for `Service::Peer`. Meanwhile, the listener of
/// this controller must answer that it is empty.
pub async fn decide(own: NodeId, configured: &Addresses, dial: Arc<dyn Dial>) -> Result<Founding, FoundingError> {
    let peers: Vec<(NodeId, &String)> = configured.iter().filter(|(id, _)| **id != own).map(|(id, address)| (*id, address)).collect();
    let mut said: Option<Instant> = None;
    loop {
        let asking = peers.iter().map(|(id, address)| {
            let dial = dial.clone();
            async move { (*id, ask(own, &*dial, address).await) }
        });
        let answers: BTreeMap<NodeId, Result<PeerState, String>> = join_all(asking).await.into_iter().collect();
        let standings = answers.iter().map(|(id, answer)| (*id, answer.as_ref().ok())).collect();
        if let Some(founding) = judge(own, &standings)? {
            log::info!("controller {own} has an empty data directory: {}", describe(&founding));
            return Ok(founding);
        }
        if said.is_none_or(|at| at.elapsed() >= SAY_EVERY) {
            said = Some(Instant::now());
            let awaited = answers.iter().filter_map(|(id, answer)| Some((id, why_awaited(own, answer)?)));
            let awaited: Vec<String> = awaited.map(|(id, why)| format!("controller {id} at {} ({why})", configured[id])).collect();
            log::warn!("controller {own} has an empty data directory. Waiting for the other controllers: {}", awaited.join(", "));
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}

/// The reason why controller `own` waits for the peer with this answer, if it does.
fn why_awaited(own: NodeId, answer: &Result<PeerState, String>) -> Option<String> {
    match answer {
        Err(error) => Some(error.clone()),
        Ok(PeerState::Founded { asker: CallerState::Known { .. }, .. }) => {
            Some(format!("it still knows the old directory, and has not seen `chrono-flow cluster replace {own}`"))
        }
        Ok(_) => None,
    }
}

fn describe(founding: &Founding) -> String {
    match founding {
        Founding::Found { cluster: None } => "all controllers are empty, so they create a new cluster".to_owned(),
        Founding::Found { cluster: Some(cluster) } => format!("it belongs to the new cluster {cluster}"),
        Founding::Join { cluster } => format!("it joins cluster {cluster}, and waits for its leader"),
    }
}

async fn ask(own: NodeId, dial: &dyn Dial, address: &str) -> Result<PeerState, String> {
    let asking = async {
        let (client, ended) = client(dial.dial(address).await.map_err(|error| error.to_string())?);
        tokio::select! {
            biased;
            answer = client.standing(within(ASK_TIMEOUT), own) => answer.map_err(|error| error.to_string()),
            reason = ended => Err(reason),
        }
    };
    tokio::time::timeout(ASK_TIMEOUT, asking).await.unwrap_or_else(|_| Err("no response yet".to_owned()))
}

/// Decides by the answers so far. `None` stands for a peer without an answer. Returns nothing if more answers are needed.
///
/// One peer that knows this controller with another directory is enough to refuse the start. One that knows it as a new member is enough to
/// join. Founding needs the answers of all, because a single member may not know that the cluster has heard from this controller before.
///
/// If one peer knows another directory and one knows a new member, one of them lags. The answers don't say which, so the controller waits.
pub fn judge(own: NodeId, answers: &BTreeMap<NodeId, Option<&PeerState>>) -> Result<Option<Founding>, FoundingError> {
    let founded = answers.iter().filter_map(|(id, answer)| match answer {
        Some(PeerState::Founded { cluster, asker }) => Some((*id, *cluster, *asker)),
        _ => None,
    });
    let founded: Vec<(NodeId, ClusterId, CallerState)> = founded.collect();
    let Some(&(first, cluster, _)) = founded.first() else {
        return Ok(answers.values().all(Option::is_some).then_some(Founding::Found { cluster: None }));
    };
    if let Some((other, theirs, _)) = founded.iter().find(|(_, theirs, _)| *theirs != cluster) {
        return Err(FoundingError::Mixed { one: (first, cluster), other: (*other, *theirs) });
    }
    let is_newcomer = founded.iter().any(|(_, _, asker)| *asker == CallerState::Newcomer);
    for (by, _, asker) in &founded {
        if let CallerState::Known { store } = asker {
            return if is_newcomer { Ok(None) } else { Err(FoundingError::Wiped { own, by: *by, store: *store }) };
        }
    }
    if is_newcomer {
        return Ok(Some(Founding::Join { cluster }));
    }
    Ok(answers.values().all(Option::is_some).then_some(Founding::Found { cluster: Some(cluster) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const C: ClusterId = ClusterId(Uuid::from_u128(1));
    const OTHER: ClusterId = ClusterId(Uuid::from_u128(2));
    const STORE: Uuid = Uuid::from_u128(3);

    fn founded(cluster: ClusterId, asker: CallerState) -> Option<PeerState> {
        Some(PeerState::Founded { cluster, asker })
    }

    fn judged(answers: &[Option<PeerState>]) -> Result<Option<Founding>, FoundingError> {
        judge(1, &answers.iter().enumerate().map(|(number, answer)| (number as NodeId + 2, answer.as_ref())).collect())
    }

    #[test]
    fn controllers_found_a_cluster_if_all_are_empty_and_reachable() {
        assert_eq!(judged(&[]), Ok(Some(Founding::Found { cluster: None })));
        assert_eq!(judged(&[Some(PeerState::Empty), Some(PeerState::Empty)]), Ok(Some(Founding::Found { cluster: None })));
        assert_eq!(judged(&[Some(PeerState::Empty), None]), Ok(None));
        assert_eq!(judged(&[None, None]), Ok(None));
    }

    #[test]
    fn a_founder_that_comes_after_the_others_founds_the_same_cluster() {
        let founder = founded(C, CallerState::Founder);
        assert_eq!(judged(&[founder.clone(), Some(PeerState::Empty)]), Ok(Some(Founding::Found { cluster: Some(C) })));
        assert_eq!(judged(&[founder.clone(), founder.clone()]), Ok(Some(Founding::Found { cluster: Some(C) })));
        assert_eq!(judged(&[founder, None]), Ok(None), "the silent one may know better");
    }

    #[test]
    fn a_new_member_joins_with_an_empty_directory() {
        let newcomer = founded(C, CallerState::Newcomer);
        assert_eq!(judged(&[newcomer.clone(), None]), Ok(Some(Founding::Join { cluster: C })));
        assert_eq!(judged(&[founded(C, CallerState::Founder), newcomer]), Ok(Some(Founding::Join { cluster: C })));
    }

    #[test]
    fn a_wiped_disk_is_reported_with_advice() {
        let known = founded(C, CallerState::Known { store: STORE });
        for other in [None, Some(PeerState::Empty), founded(C, CallerState::Founder)] {
            let error = judged(&[other, known.clone()]).unwrap_err();
            assert_eq!(error, FoundingError::Wiped { own: 1, by: 3, store: STORE });
            assert!(error.to_string().contains("chrono-flow cluster replace 1"), "{error}");
        }
    }

    #[test]
    fn a_replaced_controller_waits_for_a_peer_that_still_knows_its_old_directory() {
        let (known, newcomer) = (founded(C, CallerState::Known { store: STORE }), founded(C, CallerState::Newcomer));
        assert_eq!(judged(&[known.clone(), newcomer.clone()]), Ok(None));
        assert_eq!(judged(&[newcomer, known.clone()]), Ok(None));
        assert!(why_awaited(1, &Ok(known.unwrap())).unwrap().contains("cluster replace 1"));
    }

    #[test]
    fn peers_of_two_clusters_are_an_error() {
        let (one, other) = (founded(C, CallerState::Founder), founded(OTHER, CallerState::Newcomer));
        assert_eq!(judged(&[one, other]), Err(FoundingError::Mixed { one: (2, C), other: (3, OTHER) }));
    }
}
