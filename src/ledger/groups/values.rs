//! The values that the steps of a flow have written (PROTOCOL I5).

use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::{On, RunId, StepEdge, Values, limits};

use super::group::{End, Group, Member};
use super::state::{FlowState, GroupId, MemberId};

impl FlowState {
    pub(crate) fn clear_values(&mut self, flow: RunId, step: u32) {
        if let Some(step) = self.member_mut(MemberId::of_step(flow, step)) {
            step.values.clear();
        }
    }

    /// Adds values to those of the other parts of a step. False if they are too large together.
    pub(crate) fn merge_values(&mut self, flow: RunId, step: u32, values: Values) -> bool {
        let has_readers = self.flow(flow).is_some_and(|flow| flow.members.len() > 1);
        let Some(step) = self.member_mut(MemberId::of_step(flow, step)).filter(|_| has_readers) else { return true };
        let added = values.iter().filter(|(name, _)| !step.values.contains_key(*name)).map(|(name, value)| name.len() + value.len());
        if step.values_bytes() + added.sum::<usize>() > limits::FAN_OUT_VALUES_BYTES_MAX {
            return false;
        }
        for (name, value) in values {
            step.values.entry(name).and_modify(|known| drop(known.take_if(|known| *known != value))).or_insert(Some(value));
        }
        true
    }

    /// Whether some parts of a step have succeeded with values that an earlier step has since replaced.
    pub(crate) fn has_outdated_parts(&self, id: RunId, flow: &Group, step: u32) -> bool {
        let parts = self.groups.get(&GroupId::of_parts(id, step)).filter(|parts| parts.members.iter().any(|part| part.has_succeeded()));
        let mut given = parts.into_iter().flat_map(|parts| parts.parameters.as_deref()).flatten();
        given.any(|(name, old)| nearest_writers(flow, step as usize, name).iter().any(|writer| writer.values[name].as_ref() != Some(old)))
    }
}

impl Group {
    /// The steps that count as parents for the values of a final step. Its editor has rights only on its folder and that of the root.
    #[doc(hidden)]
    pub fn sources_of_final(&self, step: usize) -> impl DoubleEndedIterator<Item = usize> {
        let earlier = self.members.get(step).map_or(0, |own| self.before(own.stage()).len());
        let folder = |number: usize| split(&self.members[number].name).0;
        (0..earlier).filter(move |number| [folder(0), folder(step)].contains(&folder(*number)))
    }
}

/// The ancestors of a step that wrote this name, except those that are ancestors of another such one.
pub(crate) fn nearest_writers<'a>(flow: &'a Group, step: usize, name: &str) -> Vec<&'a Member> {
    #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    enum Kin {
        Unrelated,
        Ancestor,
        Overruled,
    }
    let mut kin = vec![Kin::Unrelated; flow.members.len()];
    let sources = Vec::from_iter(flow.sources_of_final(step));
    sources.iter().for_each(|number| kin[*number] = Kin::Ancestor);
    let is_readable = |number: usize| sources.is_empty() || sources.contains(&number);
    // After a resume, the cause of a step can be gone, such as the failure before a roll-back.
    let mut counts: Vec<bool> = Vec::new();
    for member in &flow.members {
        let holds = |edge: &StepEdge| match edge.on {
            On::Success => counts.get(edge.step as usize) == Some(&true),
            on => flow.members.get(edge.step as usize).and_then(|parent| parent.end).is_some_and(|end| on.holds(end.state)),
        };
        // A clean-up after a roll-back still needs the name of its folder.
        let has_written = member.has_succeeded() || member.end.is_some_and(End::is_rolled_back);
        counts.push(has_written && member.after.iter().all(holds));
    }
    let mut writers = Vec::new();
    for (number, member) in flow.members.iter().enumerate().rev() {
        let is_writer = kin[number] == Kin::Ancestor && counts[number] && member.values.contains_key(name) && is_readable(number);
        writers.extend(is_writer.then_some(&**member));
        let of_parents = match () {
            () if number == step => Kin::Ancestor,
            () if is_writer => Kin::Overruled,
            () => kin[number],
        };
        for edge in &member.after {
            kin.get_mut(edge.step as usize).into_iter().for_each(|parent| *parent = of_parents.max(*parent));
        }
    }
    writers
}
