//! Requests (PROTOCOL A1 to A3, B12): two clients write at the same time, through two controllers.
//!
//! A controller repeats a request if it gets no answer from the leader. So does a client that has set an id. Each copy may reach the ledger
//! at any later time, and the answer may be lost.

use stateright::{Model, Property};

use crate::check::{breaks, holds};

const NAMES_UNIQUE: &str = "no two jobs have the same name";
const IDS_UNIQUE: &str = "no job takes another one's place";
const REPLACES_KNOWN: &str = "a write replaces no other revision than the one that it names";
const NOT_STALE: &str = "no client is told `stale` although nobody else has changed anything";
const NOT_UNDONE: &str = "no repetition of a request undoes a later edit";
const REFUSED_STAYS: &str = "a request that was refused is never done later";
const RUNS_ONCE: &str = "one request starts one run";

#[derive(Clone, Debug)]
struct Rules {
    /// A1: `apply` compares the revision that a write replaces.
    revision_checked: bool,
    /// A1: `apply` refuses a name that another job has.
    name_checked: bool,
    /// A1: `apply` assigns the ids of jobs, not the controller that gets the request.
    id_given: bool,
    /// A2: writing the same specification again creates no revision.
    same_is_nothing: bool,
    /// A3: the ledger remembers the result of a request.
    remembered: bool,
    /// A3: it also remembers refusals.
    refusals_remembered: bool,
}

const ALL: Rules = Rules {
    revision_checked: true,
    name_checked: true,
    id_given: true,
    same_is_nothing: true,
    remembered: true,
    refusals_remembered: true,
};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    jobs: Vec<Job>,
    runs: u8,
    clients: [Client; 2],
    seen: Seen,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Job {
    id: u8,
    name: char,
    spec: char,
    revision: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Client {
    request: Request,
    /// Whether the second client can wait until it has seen the result of the first one.
    is_patient: bool,
    copies_sent: u8,
    copies_under_way: u8,
    /// The result that the ledger remembers.
    outcome: Option<Outcome>,
    answer: Option<Outcome>,
    /// The next free id, as its controller saw it.
    drawn_id: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Request {
    Create {
        name: char,
    },
    /// Writes job 1. May name the revision that it replaces.
    Write {
        expected: Option<u8>,
        spec: char,
    },
    Run,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Outcome {
    Done,
    Stale,
    NameTaken,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Seen {
    replaced_unknown: bool,
    undone: bool,
    /// The number of revisions with a change.
    real_changes: u8,
    stale_for_nothing: bool,
    done_after_refusal: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// A controller forwards a client's request to the leader. Can be repeated.
    PassOn(usize),
    Apply {
        client: usize,
        is_answer_lost: bool,
    },
}

#[derive(Clone, Debug)]
struct Requests {
    rules: Rules,
}

impl Requests {
    fn apply(&self, world: &mut World, client: usize) -> Outcome {
        let Client { request, outcome, drawn_id, .. } = world.clients[client];
        let is_remembered = |outcome: &Outcome| self.rules.remembered && (*outcome == Outcome::Done || self.rules.refusals_remembered);
        if let Some(outcome) = outcome.filter(is_remembered) {
            return outcome;
        }
        let now = match request {
            Request::Create { name } => self.create(world, name, drawn_id),
            Request::Write { expected, spec } => self.write(world, client, expected, spec),
            Request::Run => {
                world.runs += 1;
                Outcome::Done
            }
        };
        world.seen.done_after_refusal |= now == Outcome::Done && outcome.is_some_and(|before| before != Outcome::Done);
        now
    }

    fn create(&self, world: &mut World, name: char, drawn_id: u8) -> Outcome {
        if world.jobs.iter().any(|job| job.name == name) && self.rules.name_checked {
            return Outcome::NameTaken;
        }
        let id = if self.rules.id_given { world.jobs.len() as u8 + 1 } else { drawn_id };
        world.jobs.push(Job { id, name, spec: '-', revision: 1 });
        Outcome::Done
    }

    fn write(&self, world: &mut World, client: usize, expected: Option<u8>, spec: char) -> Outcome {
        let job = &mut world.jobs[0];
        if expected.is_some_and(|expected| expected != job.revision) {
            if self.rules.revision_checked {
                let is_own = world.clients[client].outcome == Some(Outcome::Done);
                world.seen.stale_for_nothing |= is_own || (expected == Some(1) && world.seen.real_changes == 0);
                return Outcome::Stale;
            }
            world.seen.replaced_unknown = true;
        }
        if job.spec == spec && self.rules.same_is_nothing {
            return Outcome::Done;
        }
        world.seen.real_changes += u8::from(job.spec != spec);
        world.seen.undone |= world.clients[client].outcome == Some(Outcome::Done) && job.spec != spec;
        (job.spec, job.revision) = (spec, job.revision + 1);
        Outcome::Done
    }
}

impl Model for Requests {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let write = |expected, spec| Request::Write { expected, spec };
        let pairs = [
            (Request::Create { name: 'b' }, Request::Create { name: 'b' }),
            (Request::Create { name: 'b' }, Request::Create { name: 'c' }),
            (write(Some(1), 'x'), write(Some(1), 'y')),
            (write(None, 'x'), write(None, 'y')),
            // The job already has these values.
            (write(None, '-'), write(Some(1), 'y')),
            // The first client guesses the next revision.
            (write(Some(2), 'x'), write(None, 'y')),
            (Request::Run, Request::Run),
        ];
        let client = |request, is_patient| Client {
            request,
            is_patient,
            copies_sent: 0,
            copies_under_way: 0,
            outcome: None,
            answer: None,
            drawn_id: 0,
        };
        let world = |(first, second)| World {
            jobs: vec![Job { id: 1, name: 'a', spec: '-', revision: 1 }],
            runs: 0,
            clients: [client(first, false), client(second, first == write(None, 'x'))],
            seen: Seen::default(),
        };
        pairs.into_iter().map(world).collect()
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        for (client, it) in world.clients.iter().enumerate() {
            if it.copies_sent < 2 && it.answer.is_none() && (!it.is_patient || world.clients[0].outcome.is_some()) {
                steps.push(Step::PassOn(client));
            }
            if it.copies_under_way > 0 {
                steps.extend([false, true].map(|is_answer_lost| Step::Apply { client, is_answer_lost }));
            }
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        match step {
            Step::PassOn(client) => {
                let client = &mut next.clients[client];
                client.copies_sent += 1;
                client.copies_under_way += 1;
                client.drawn_id = world.jobs.len() as u8 + 1;
            }
            Step::Apply { client, is_answer_lost } => {
                next.clients[client].copies_under_way -= 1;
                let outcome = self.apply(&mut next, client);
                let client = &mut next.clients[client];
                client.outcome = client.outcome.or(Some(outcome));
                if !is_answer_lost {
                    client.answer.get_or_insert(outcome);
                }
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Requests>> {
        vec![
            Property::always(NAMES_UNIQUE, |_, world: &World| has_no_twins(world, |job| job.name as u32)),
            Property::always(IDS_UNIQUE, |_, world: &World| has_no_twins(world, |job| job.id.into())),
            Property::always(REPLACES_KNOWN, |_, world: &World| !world.seen.replaced_unknown),
            Property::always(NOT_STALE, |_, world: &World| !world.seen.stale_for_nothing),
            Property::always(NOT_UNDONE, |_, world: &World| !world.seen.undone),
            Property::always(REFUSED_STAYS, |_, world: &World| !world.seen.done_after_refusal),
            Property::always(RUNS_ONCE, |_, world: &World| {
                let asked = world.clients.iter().filter(|client| client.request == Request::Run && client.outcome.is_some()).count();
                usize::from(world.runs) == asked
            }),
        ]
    }
}

fn has_no_twins(world: &World, key: fn(&Job) -> u32) -> bool {
    world.jobs.iter().enumerate().all(|(place, job)| world.jobs[..place].iter().all(|other| key(other) != key(job)))
}

#[test]
fn all_rules_hold() {
    holds(Requests { rules: ALL }, 1_200);
}

fn breaks_without(promise: &'static str, without: fn(&mut Rules)) {
    let mut rules = ALL;
    without(&mut rules);
    breaks(Requests { rules }, promise);
}

#[test]
fn without_revision_checked() {
    breaks_without(REPLACES_KNOWN, |rules| rules.revision_checked = false);
}

#[test]
fn without_name_checked() {
    breaks_without(NAMES_UNIQUE, |rules| rules.name_checked = false);
}

#[test]
fn without_id_given() {
    breaks_without(IDS_UNIQUE, |rules| rules.id_given = false);
}

#[test]
fn without_same_is_nothing() {
    breaks_without(NOT_STALE, |rules| rules.same_is_nothing = false);
}

#[test]
fn without_remembered() {
    for promise in [NOT_STALE, NOT_UNDONE, RUNS_ONCE] {
        breaks_without(promise, |rules| rules.remembered = false);
    }
}

#[test]
fn without_refusals_remembered() {
    breaks_without(REFUSED_STAYS, |rules| rules.refusals_remembered = false);
}
