//! Limits the number of connections. If the limit is reached, the server closes a connection on which it waits for the client. It chooses
//! the origin with the most such connections, and of those the one that has waited longest. To keep others out, an attacker would have to
//! connect faster than they send requests, permanently.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use chrono_flow_platform::os::lock::Locked;

use super::activity::Activity;
use super::teams::TeamName;

/// The origin of a connection: an IPv4 address, or an IPv6 network of 64 bits, because one machine can have all addresses in it.
type Origin = u128;

fn origin(address: IpAddr) -> Origin {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits() >> 64 << 64,
    }
}

/// Marks a request whose connection is above the limit, because one team has most of the others. Only other teams may use it.
#[derive(Clone)]
pub struct SpareConnection {
    pub crowding_team: TeamName,
}

pub struct Places {
    max: usize,
    taken: Arc<Mutex<Taken>>,
}

#[derive(Default)]
struct Taken {
    /// The number of the next connection.
    next: u64,
    guests: BTreeMap<u64, Guest>,
}

struct Guest {
    origin: Origin,
    activity: Arc<Activity>,
    has_to_go: CancellationToken,
}

/// The place of a connection, until it is dropped.
pub struct ConnectionSlot {
    number: u64,
    taken: Arc<Mutex<Taken>>,
    pub activity: Arc<Activity>,
    has_to_go: CancellationToken,
}

impl Places {
    pub fn new(max: usize) -> Places {
        Places { max, taken: Arc::default() }
    }

    /// Returns a place for another connection. None if the server is working for all existing ones.
    pub fn enter(&self, from: IpAddr) -> Option<ConnectionSlot> {
        let mut taken = lock(&self.taken);
        if taken.guests.len() >= self.max {
            taken.send_away(Activity::waits_since)?;
        }
        let number = taken.next;
        taken.next += 1;
        let (activity, has_to_go) = (Arc::new(Activity::default()), CancellationToken::new());
        let guest = Guest { origin: origin(from), activity: activity.clone(), has_to_go: has_to_go.clone() };
        taken.guests.insert(number, guest);
        Some(ConnectionSlot { number, taken: self.taken.clone(), activity, has_to_go })
    }

    /// Closes one connection whose client has not read its response for `limit`, to free memory: that of one team, or of any.
    pub fn free_memory(&self, limit: Duration, team: Option<&TeamName>) {
        let helps = |activity: &Activity| team.is_none_or(|team| activity.is_of(team));
        lock(&self.taken).send_away(|activity| activity.untaken_since().filter(|since| since.elapsed() >= limit && helps(activity)));
    }
}

fn lock(taken: &Mutex<Taken>) -> MutexGuard<'_, Taken> {
    // No code that can panic runs under this lock.
    taken.locked()
}

impl Taken {
    /// Closes one connection. `since` returns since when a connection keeps the server waiting.
    fn send_away(&mut self, since: impl Fn(&Activity) -> Option<Instant>) -> Option<()> {
        let mut tiresome: HashMap<Origin, Vec<_>> = HashMap::new();
        for (number, guest) in &self.guests {
            if let Some(since) = since(&guest.activity) {
                tiresome.entry(guest.origin).or_default().push((since, *number));
            }
        }
        let (_, oldest) = tiresome.into_values().max_by_key(Vec::len)?.into_iter().min()?;
        self.guests.remove(&oldest)?.has_to_go.cancel();
        Some(())
    }
}

impl ConnectionSlot {
    /// Waits until the connection must close for another one.
    pub async fn has_to_go(&self) {
        self.has_to_go.cancelled().await;
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        lock(&self.taken).guests.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    #[test]
    fn the_origin_with_the_most_waiting_connections_loses_its_oldest() {
        let places = Places::new(5);
        let quiet = places.enter(from(1)).unwrap();
        let many: Vec<ConnectionSlot> = (0..4).map(|_| places.enter(from(2)).unwrap()).collect();
        let busy = many[0].activity.begin();
        let next = places.enter(from(3)).unwrap();
        let gone = |places: &[ConnectionSlot]| places.iter().map(|place| place.has_to_go.is_cancelled()).collect::<Vec<_>>();
        assert_eq!(gone(&many), [false, true, false, false], "the server works for the first one");
        drop(busy);
        let last = places.enter(from(3)).unwrap();
        assert_eq!(gone(&many), [false, true, true, false], "the first one has just been answered");
        assert_eq!(gone(&[quiet, next, last]), [false; 3]);
        drop(many);
        assert!(lock(&places.taken).guests.is_empty());
    }

    #[test]
    fn clients_that_do_not_read_their_response_lose_their_memory() {
        let places = Places::new(9);
        let (idle, served, deaf) = (places.enter(from(1)).unwrap(), places.enter(from(1)).unwrap(), places.enter(from(2)).unwrap());
        let _under_way = (served.activity.begin(), deaf.activity.begin(), deaf.activity.begin(), deaf.activity.hand_over());
        places.free_memory(Duration::from_secs(60), None);
        assert!(!deaf.has_to_go.is_cancelled(), "it may just be slow");
        deaf.activity.answers_to(TeamName::Folder("b".into()));
        places.free_memory(Duration::ZERO, Some(&TeamName::Folder("a".into())));
        assert!(!deaf.has_to_go.is_cancelled(), "it has none of that team's memory");
        places.free_memory(Duration::ZERO, Some(&TeamName::Folder("b".into())));
        places.free_memory(Duration::ZERO, None);
        assert_eq!([&idle, &served, &deaf].map(|place| place.has_to_go.is_cancelled()), [false, false, true]);
    }

    #[test]
    fn connections_with_requests_in_progress_are_not_closed() {
        let places = Places::new(2);
        let served: Vec<_> = (0..2).map(|_| places.enter(from(1)).unwrap()).map(|place| (place.activity.begin(), place)).collect();
        assert!(places.enter(from(2)).is_none());
        drop(served);
        assert!(places.enter(from(2)).is_some());
    }

    #[test]
    fn a_network_of_ipv6_is_one_origin() {
        let of = |text: &str| origin(text.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff:1"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_eq!(of("::ffff:10.0.0.1"), of("10.0.0.1"));
        assert_ne!(of("10.0.0.1"), of("10.0.0.2"));
    }
}
