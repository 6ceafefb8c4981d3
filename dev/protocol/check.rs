//! Checks every state that a model can reach, and prints the shortest way to one that breaks a promise.

use std::fmt::Debug;
use std::hash::Hash;
use std::time::Instant;

use stateright::{Checker, Expectation, HasDiscoveries, Model};

/// Checks that every promise holds in every state, and that every example is possible. `states_min` detects a model that has become too
/// small.
pub fn holds<M>(model: M, states_min: usize)
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    M::Action: Clone + Debug + PartialEq,
{
    holds_but(model, states_min, &[]);
}

/// Like `holds`, except for the promises in `broken`.
pub fn holds_but<M>(model: M, states_min: usize, broken: &[&str])
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    M::Action: Clone + Debug + PartialEq,
{
    let begun = Instant::now();
    let properties = model.properties();
    let checker = model.checker().spawn_bfs().join();
    eprintln!("{} states in {:?}, up to {} steps deep", checker.unique_state_count(), begun.elapsed(), checker.max_depth());
    for property in properties {
        match (property.expectation, checker.discovery(property.name)) {
            (Expectation::Sometimes, None) => panic!("never: {}", property.name),
            (Expectation::Always, Some(path)) if !broken.contains(&property.name) => {
                panic!("broken: {}\n{}", property.name, story(path.into_actions()))
            }
            _ => {}
        }
    }
    assert!(checker.unique_state_count() >= states_min, "only {} states", checker.unique_state_count());
}

/// Checks that some state breaks this promise. `--no-capture` prints the shortest way to it.
pub fn breaks<M>(model: M, promise: &'static str)
where
    M: Model + Clone + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    M::Action: Clone + Debug + PartialEq,
{
    let begun = Instant::now();
    let mut steps = way_to_break(&model, promise, None).unwrap_or_else(|| panic!("holds without the rule: {promise}"));
    while let Some(fewer) = way_to_break(&model, promise, Some(steps.len())) {
        steps = fewer;
    }
    eprintln!("broken after {:?}: {promise}\n{}", begun.elapsed(), story(steps));
}

/// The steps to a state that breaks the promise. With `steps_max`, only shorter ways.
fn way_to_break<M>(model: &M, promise: &'static str, steps_max: Option<usize>) -> Option<Vec<M::Action>>
where
    M: Model + Clone + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    M::Action: Clone + Debug + PartialEq,
{
    // Stateright counts states, which are one more than steps, and skips the deepest ones.
    let states_max = steps_max.map_or(0, |steps| steps + 1);
    let checker = model.clone().checker().target_max_depth(states_max).finish_when(HasDiscoveries::AnyOf([promise].into()));
    let path = checker.spawn_bfs().join().discovery(promise)?;
    // It reports the last such state on the way, but an earlier one may break the promise, too.
    let holds = model.property(promise).condition;
    Some(path.into_vec().into_iter().take_while(|(state, _)| holds(model, state)).filter_map(|(_, step)| step).collect())
}

fn story<Step: Debug>(steps: Vec<Step>) -> String {
    steps.iter().map(|step| format!("  {step:?}\n")).collect()
}

/// Makes a model of `Rules::take`, `Rules::promises` and `Step::all`. Tests it with all rules, and without each one.
macro_rules! model {
    (at least $states_min:literal states; $($test:ident: $rule:ident breaks $promise:ident;)*) => {
        const ALL: Rules = Rules { $($rule: true),* };

        impl stateright::Model for Rules {
            type State = World;
            type Action = Step;

            fn init_states(&self) -> Vec<World> {
                vec![World::default()]
            }

            fn actions(&self, _: &World, steps: &mut Vec<Step>) {
                steps.extend(Step::all());
            }

            fn next_state(&self, world: &World, step: Step) -> Option<World> {
                let mut next = world.clone();
                self.take(&mut next, step).map(|()| next)
            }

            fn properties(&self) -> Vec<Property<Rules>> {
                Rules::promises()
            }
        }

        #[test]
        fn all_rules_hold() {
            crate::check::holds(ALL, $states_min);
        }

        $(
            #[test]
            fn $test() {
                crate::check::breaks(Rules { $rule: false, ..ALL }, $promise);
            }
        )*
    };
}
