//! Network namespaces: a thread enters one, and so do the processes that it starts.

use std::os::fd::{AsFd, OwnedFd};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// Runs a function in a namespace, if there is one. New processes stay in it, and the thread returns.
pub fn within<T>(netns: Option<&OwnedFd>, act: impl FnOnce() -> T) -> T {
    let Some(netns) = netns else { return act() };
    let own = std::fs::File::open("/proc/thread-self/ns/net").expect("a thread is in a network namespace");
    let enter = |netns| move_into_link_name_space(netns, Some(LinkNameSpaceType::Network)).expect("root may enter it");
    enter(netns.as_fd());
    let done = act();
    enter(own.as_fd());
    done
}
