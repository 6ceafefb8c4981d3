//! Adds the timers and deliveries: those of the instant, and those that wait now.

use chrono_flow_api::views::jobs::timers::{TimerDelay, TimerDelayKind, TimerState};
use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{JobId, Trigger};

use super::facts::{Facts, Timers};

pub fn explain_timers(facts: &Facts, explanation: &mut Explanation) {
    let Timers { queue, waiting, has_others, undone, left } = &facts.timers;
    let Some(job) = facts.records.first().map(|record| record.id) else { return };
    if let Some(key) = explanation.run.as_ref().and_then(|run| run.key.as_ref()) {
        explanation.evidence.push(format!("It belongs to the timer or delivery `{key}`."));
    }
    if *has_others {
        explanation.evidence.push(format!("Other timers or deliveries were due then, too: `chrono-flow job history {job} --list`."));
    }
    if let Some(timer) = waiting {
        let noun = if timer.trigger == Trigger::Hook { "delivery" } else { "timer" };
        let tense = if timer.state == TimerState::Waiting { "is" } else { "was" };
        let sentence = format!("The {noun} `{}` {tense} due at {}, and has not run yet.", timer.key, timer.at);
        explanation.answer = if facts.has_fire_or_run() { format!("{} {sentence}", explanation.answer) } else { sentence };
    }
    if let Some(queue) = queue {
        match &queue.waits_for {
            Some(delay) => {
                explanation.answer += &format!(" {}", queue.in_words());
                let advice = way_to_start(facts, job, delay).filter(|advice| !explanation.advice.contains(advice));
                explanation.advice.extend(advice);
            }
            None => explanation.evidence.push(queue.in_words()),
        }
        explanation.advice.push(format!("To see its timers: `chrono-flow timer list {job}`."));
    }
    if *undone > 0 {
        let noun = if *undone == 1 { "timer or delivery is" } else { "timers or deliveries are" };
        explanation.answer += &format!(" In all, {undone} {noun} not done.");
        if let Some(present) = &facts.present {
            explanation.advice.push(Advice::repair(&present.job.spec.name, Work::all(left.iter().copied())).in_prose());
        }
    }
}

fn way_to_start(facts: &Facts, job: JobId, delay: &TimerDelay) -> Option<String> {
    Some(match delay.kind.known()? {
        TimerDelayKind::Hold => "Admins can end the hold: `chrono-flow cluster resume`.".to_owned(),
        TimerDelayKind::Pause => match &facts.paused_by {
            Some(pause) => format!("To start them: `chrono-flow folder resume {}`.", operand(&pause.folder)),
            None => format!("To resume it: `chrono-flow job resume {job}`."),
        },
        TimerDelayKind::Overlap => format!("To run several at once: `chrono-flow job edit {job} --overlap allow`."),
        TimerDelayKind::Database => "To check the database: `chrono-flow cluster status`.".to_owned(),
        TimerDelayKind::Run => format!("To see the first that waits: `chrono-flow run show {}`.", delay.run_id?),
        TimerDelayKind::Busy => "Raise `--slots` of the workers, or add workers.".to_owned(),
    })
}
