//! Groups and locks (PROTOCOL I). Each step of these models is one entry of the ledger, or one event outside it. `launch` has the way of a
//! single run to its worker.
//!
//! - `steps`: releases, values and resuming (I1, I5, I9). `edges`: edits of the graph (I2).
//! - `parts`: a fan-out (I3). `overlap`: two flows of one root (I4).
//! - `locks`: holders and their queue (I6, I7). `needs`: the age of a success (I8).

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

mod edges;
mod locks;
mod needs;
mod overlap;
mod parts;
mod steps;
