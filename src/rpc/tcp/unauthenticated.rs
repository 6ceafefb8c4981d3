//! Callers that have connected but are not identified yet. Their number is limited. If there are too many, the address with the most of
//! them loses its oldest one. A caller with valid credentials needs only milliseconds. To keep it out, an attacker would have to connect
//! faster than that, permanently.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::oneshot;

use chrono_flow_platform::os::lock::Locked;

/// The origin of a caller: an IPv4 address, or an IPv6 network of 64 bits, because one machine can have all addresses in it.
type Origin = u128;

fn origin(address: IpAddr) -> Origin {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits() >> 64 << 64,
    }
}

/// Clones share the list.
#[derive(Clone)]
pub struct UnknownCallers {
    present: Arc<Mutex<Present>>,
    max: usize,
}

#[derive(Default)]
struct Present {
    /// The number of the next caller.
    next: u64,
    by_number: BTreeMap<u64, (Origin, oneshot::Sender<()>)>,
    by_origin: BTreeMap<Origin, BTreeSet<u64>>,
}

/// One caller, until it is dropped.
pub struct UnknownCaller {
    number: u64,
    strangers: UnknownCallers,
    sent_away: oneshot::Receiver<()>,
}

impl UnknownCallers {
    pub fn new(max: usize) -> UnknownCallers {
        UnknownCallers { present: Arc::default(), max }
    }

    /// Adds a caller. The second value tells whether another one was disconnected.
    pub fn enter(&self, from: IpAddr) -> (UnknownCaller, bool) {
        let mut present = self.lock();
        let is_full = present.by_number.len() >= self.max;
        if is_full && let Some(number) = present.most_tiresome() {
            present.remove(number);
        }
        let number = present.next;
        present.next += 1;
        let (send_away, sent_away) = oneshot::channel();
        present.by_number.insert(number, (origin(from), send_away));
        present.by_origin.entry(origin(from)).or_default().insert(number);
        drop(present);
        (UnknownCaller { number, strangers: self.clone(), sent_away }, is_full)
    }

    fn lock(&self) -> MutexGuard<'_, Present> {
        // No code that can panic runs under this lock.
        self.present.locked()
    }
}

impl Present {
    fn most_tiresome(&self) -> Option<u64> {
        let most = self.by_origin.values().max_by_key(|numbers| numbers.len())?;
        most.first().copied()
    }

    /// Closes the caller's channel, which ends its handshake.
    fn remove(&mut self, number: u64) {
        let Some((origin, _)) = self.by_number.remove(&number) else { return };
        if let Some(numbers) = self.by_origin.get_mut(&origin) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.by_origin.remove(&origin);
            }
        }
    }
}

impl UnknownCaller {
    /// Returns the result of the handshake, unless the caller is disconnected before that.
    pub async fn unless_sent_away<T>(mut self, handshake: impl Future<Output = Option<T>>) -> Option<T> {
        tokio::select! {
            outcome = handshake => outcome,
            _ = &mut self.sent_away => None,
        }
    }
}

impl Drop for UnknownCaller {
    fn drop(&mut self) {
        self.strangers.lock().remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_here(stranger: &mut UnknownCaller) -> bool {
        stranger.sent_away.try_recv() == Err(oneshot::error::TryRecvError::Empty)
    }

    #[test]
    fn only_the_oldest_caller_of_the_most_frequent_address_is_disconnected() {
        let room = UnknownCallers::new(4);
        let address = |n: u8| IpAddr::from([10, 0, 0, n]);
        let (mut quiet, is_full) = room.enter(address(1));
        assert!(!is_full);
        let mut many: Vec<UnknownCaller> = (0..3).map(|_| room.enter(address(2)).0).collect();
        let (mut last, is_full) = room.enter(address(3));
        assert!(is_full && is_here(&mut quiet) && is_here(&mut last));
        assert_eq!(many.iter_mut().map(is_here).collect::<Vec<_>>(), [false, true, true]);
        drop(many);
        assert!(!room.enter(address(2)).1, "who has gone leaves its place");
        drop((quiet, last));
        assert!(room.lock().by_number.is_empty() && room.lock().by_origin.is_empty());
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
