//! Three and five members with lost, duplicate and late messages, disconnections, pauses, and crashes that lose unsynced writes. Nothing
//! unsafe happens, and afterwards the cluster recovers.

use crate::random::{OnPanic, seeds};
use crate::sim::{Sim, Weather};

const ROUNDS: u64 = 60;
/// Seeds that once found a bug. 50: raft's batching miscounted the entries of followers. 5369: because of a forwarded read, its sender
/// looked like a wiped disk.
const FOUND_SOMETHING: [u64; 2] = [50, 5369];

fn storm(seed: u64) -> Sim {
    let _name_the_seed = OnPanic(seed);
    let mut sim = Sim::new(seed, if seed.is_multiple_of(4) { 5 } else { 3 });
    for _ in 0..ROUNDS {
        trouble(&mut sim);
        for _ in 0..sim.random.below(4) {
            let ids = sim.ids();
            let anyone = ids[sim.random.below(ids.len() as u64) as usize];
            let target = sim.leader().unwrap_or(anyone);
            if sim.is_up(target) {
                sim.propose(target);
            }
            if sim.is_up(anyone) {
                match sim.random.below(100) {
                    0..15 => sim.confirm(anyone),
                    percent => sim.read(anyone, percent < 30),
                };
            }
        }
        let ms = 20 + sim.random.below(400);
        sim.run(ms);
    }
    calm(&mut sim);
    sim
}

fn trouble(sim: &mut Sim) {
    let ids = sim.ids();
    let id = ids[sim.random.below(ids.len() as u64) as usize];
    match sim.random.below(14) {
        0 => sim.weather = Weather { drop_percent: 20, duplicate_percent: 10, delay_ms_max: 60 },
        1 => sim.weather = Weather { drop_percent: 2, duplicate_percent: 30, delay_ms_max: 5 },
        2 => sim.isolate(id),
        3 => {
            let other = ids[sim.random.below(ids.len() as u64) as usize];
            sim.block(id, other);
        }
        4 => sim.heal(),
        5 => {
            let ms = sim.random.below(2_000);
            sim.pause(id, ms);
        }
        6 if sim.is_up(id) => {
            let loss = sim.loss();
            sim.crash(id, loss);
        }
        9 => {
            let syncs = sim.random.below(6);
            sim.disk(id).cut_after(syncs);
        }
        7 => {
            if let Some(leader) = sim.leader() {
                sim.transfer(leader, None);
            }
        }
        8 => sim.loses_snapshots = sim.random.chance(30),
        _ => {
            if let Some(down) = ids.into_iter().find(|id| !sim.is_up(*id)) {
                sim.start(down);
            }
        }
    }
}

fn calm(sim: &mut Sim) {
    sim.heal();
    sim.loses_snapshots = false;
    for id in sim.ids() {
        if let Some(failure) = sim.failure(id) {
            panic!("node {id} failed: {failure}");
        }
        if !sim.is_up(id) {
            sim.start(id);
        }
    }
    // Longer than the timeouts of snapshots and proposals.
    sim.run(70_000);
    sim.commit();
    sim.until_even();
    sim.check_promises();
}

#[test]
fn no_storm_makes_members_disagree_or_loses_what_was_acknowledged() {
    let mut applied = 0;
    for seed in seeds(25).chain(FOUND_SOMETHING) {
        let sim = storm(seed);
        applied += sim.fates.values().filter(|fate| fate.is_ok()).count();
    }
    assert!(applied > 600, "only {applied} proposals came through: the storms are too strong to test anything");
}

#[test]
fn one_seed_gives_one_history() {
    assert_eq!(storm(1001).digest(), storm(1001).digest());
    assert_ne!(storm(1001).digest(), storm(1002).digest());
}
