//! Turns the first finding of the oracle into a failed check, with its evidence.

use chrono_flow_test_support::promises::{Finding, Promise, Story};

use crate::violation::Check;

pub fn check_promises(seed: u64, story: &Story) {
    let findings = story.findings();
    let Some(first) = findings.first() else { return };
    let check = match first.promise {
        Promise::GreenMeansDone => Check::GreenMeansDone,
        Promise::NotDoneIsTold => Check::NotDoneIsTold,
        Promise::AlarmEndsWithCause => Check::AlarmEndsWithCause,
        Promise::OneAnswer => Check::OneAnswer,
        Promise::DoneOnce => Check::DoneOnce,
        Promise::RightDay => Check::RightDay,
        Promise::AnswerIsTrue => Check::AnswerIsTrue,
        Promise::NeverDropped => Check::NeverDropped,
        Promise::RepairTakesItsTurn => Check::RepairTakesItsTurn,
        Promise::AdviceWorks => Check::AdviceWorks,
    };
    findings.iter().for_each(|finding| eprintln!("seed {seed}: {finding:?}"));
    // Findings can be about different flows, but the evidence for each is long.
    let evidence = Vec::from_iter(findings.iter().take(3).map(|finding| evidence(story, finding)));
    check.fail(format_args!("{}", evidence.join("\n\n")))
}

/// All that users know about the flow and the due time of a finding.
fn evidence(story: &Story, finding: &Finding) -> String {
    let Finding { job, due, .. } = *finding;
    let mut lines = vec![format!("{finding:?}")];
    let roots = story.roots();
    let is_near = |other: i64| roots[&other] == roots[&job] || finding.promise == Promise::RightDay;
    for (id, versions) in story.jobs.iter().filter(|(id, _)| is_near(**id)) {
        lines.extend(versions.iter().map(|it| format!("Version of job {id} at {}: {}", it.at, it.spec)));
    }
    lines.extend(story.calls.iter().filter(|it| it.times.contains(&due) && it.job.is_none_or(is_near)).map(|it| format!("{it:?}")));
    lines.extend(story.repairs.iter().filter(|it| is_near(it.job)).map(|it| format!("{it:?}")));
    lines.extend(story.pastes.iter().filter(|it| it.due == due && is_near(it.job)).map(|it| format!("{it:?}")));
    lines.extend(story.timer_calls.iter().filter(|it| is_near(it.job)).map(|it| format!("{it:?}")));
    lines.extend(story.digests.iter().filter(|it| is_near(it.job)).map(|it| format!("{it:?}")));
    lines.extend(story.commands.iter().filter(|it| it.due == due && is_near(it.job)).map(|it| format!("{it:?}")));
    lines.extend(story.messages.iter().filter(|it| it.due == due && is_near(it.job) || it.job == job).map(|it| format!("{it:?}")));
    lines.extend(story.looks[0].occurrences.iter().filter(|it| is_near(it.job)).map(|it| format!("{it:?}")));
    lines.extend(
        story.looks.iter().map(|look| format!("Failures: {:?}, timers: {:?}", look.failures.get(&job), look.undone_timers.get(&job))),
    );
    lines.join("\n")
}
