//! Promises about lists of jobs, imports and revisions.

use chrono_flow_model::{CatchUp, JobFilter, JobId, JobRecord, JobSpec, OnWorkerLost, Overlap, Retry, SpecText, UnixMs};
use chrono_flow_store::{HistoryReader, HistoryWriter};

use super::{Harness, LEDGER, all_jobs, change, deletion, job, open_fresh, reopen, spec};

/// A specification without default values, and with texts that are difficult to escape.
fn hard_spec() -> JobSpec {
    let odd = "\0 '; DROP TABLE jobs; -- \"\\%_\u{1F552}\u{FEFF}\r\n\u{2028}é";
    JobSpec {
        description: Some(odd.into()),
        labels: [(odd.to_owned(), odd.to_owned()), ("zone".into(), "eu".into())].into(),
        env: [("A".to_owned(), odd.into())].into(),
        working_dir: Some("/tmp/ü".into()),
        timeout_s: Some(7),
        kill_grace_s: 8,
        retry: Retry { max_attempts: 3, backoff_s: 1, max_backoff_s: 9 },
        overlap: Overlap::QueueOne,
        catch_up: CatchUp::All,
        catch_up_window_s: 10,
        catch_up_max: 11,
        start_deadline_s: 12,
        worker_selector: [(odd.to_owned(), odd.to_owned())].into(),
        on_worker_lost: OnWorkerLost::Retry,
        lost_after_s: 14,
        starts_at: Some(UnixMs(-1)),
        ends_at: Some(UnixMs::MAX),
        max_output_bytes: 13,
        is_enabled: false,
        time_zone: "Europe/Berlin".into(),
        ..JobSpec::new(odd, "0 0 * * *", odd)
    }
}

/// Also for data of a newer version.
pub async fn a_job_reads_back_byte_for_byte<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let hard = JobRecord { author: "\0 '; -- \u{1F552}\u{1A}".into(), ..job(1, 7, &hard_spec()) };
    let text = r#"{ "schedule":"@daily",  "name":"b\u0000", "colour":{"z":1,"a":[1.50,1e3]}, "command" : "a", "colour":null }"#;
    let newer = JobRecord { spec: Some(SpecText::from_text(text)), updated_at: UnixMs(-1), ..job(i64::MAX, 1, &spec("")) };
    let jobs = [hard, newer];
    change(&*store, 1, &jobs).await;
    let store = reopen(&harness, store).await;
    assert_eq!(all_jobs(&*store).await, jobs);
    assert_eq!(store.jobs_to_import(JobId(0), 10).await.unwrap(), jobs.clone().map(Ok));
    assert_eq!(store.jobs_to_import(JobId(1), 1).await.unwrap(), [Ok(jobs[1].clone())]);
    for job in &jobs {
        assert_eq!(store.revisions(job.id, None, 10).await.unwrap(), std::slice::from_ref(job));
    }
    assert_eq!(store.claim(LEDGER).await.unwrap().newest_job, i64::MAX);
}

pub async fn a_deleted_job_leaves_its_revisions<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    change(&*store, 1, &[job(1, 1, &spec("a")), job(2, 1, &spec("b"))]).await;
    change(&*store, 2, &[deletion(2, 2)]).await;
    let store = reopen(&harness, store).await;
    let page = store.jobs(&JobFilter::default(), None, 10).await.unwrap();
    assert_eq!((page.jobs, page.total), (vec![job(1, 1, &spec("a"))], 1));
    assert_eq!(store.jobs_to_import(JobId(1), 10).await, Ok(Vec::new()));
    assert_eq!(store.revisions(JobId(2), None, 10).await.unwrap(), [deletion(2, 2), job(2, 1, &spec("b"))]);
    assert_eq!(store.revisions(JobId(3), None, 10).await.unwrap(), []);
    assert_eq!(store.claim(LEDGER + 1).await.unwrap().newest_job, 2, "its id is never given again");
}

pub async fn names_can_be_swapped_in_any_order<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    change(&*store, 1, &[job(1, 1, &spec("a")), job(2, 1, &spec("b"))]).await;
    change(&*store, 2, &[job(1, 2, &spec("b"))]).await;
    change(&*store, 3, &[job(2, 2, &spec("a"))]).await;
    assert_eq!(all_jobs(&*store).await, [job(1, 2, &spec("b")), job(2, 2, &spec("a"))]);
}

pub async fn revisions_come_newest_first<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let revisions: Vec<JobRecord> = (1..=7).map(|revision| job(5, revision, &spec(&format!("name {revision}")))).collect();
    for (index, revision) in (1..).zip(&revisions) {
        change(&*store, index, std::slice::from_ref(revision)).await;
    }
    let (mut seen, mut before) = (Vec::new(), None);
    loop {
        let page = store.revisions(JobId(5), before, 3).await.unwrap();
        let Some(last) = page.last() else { break };
        before = Some(last.revision);
        seen.extend(page);
    }
    seen.reverse();
    assert_eq!(seen, revisions);
    assert_eq!(store.revisions(JobId(5), Some(u64::MAX), 1).await.unwrap(), revisions[6..]);
}

/// One of a newer version, and one that was manipulated.
pub async fn an_unreadable_row_stops_nothing<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    let jobs: Vec<JobRecord> = (1..=6).map(|id| job(id, 1, &spec("job"))).collect();
    change(&*store, 1, &jobs).await;
    let newer = JobRecord { spec: Some(SpecText::from_text(r#"{"kind":"telepathy","name":"job"}"#)), ..job(2, 2, &spec("")) };
    change(&*store, 2, &[newer]).await;
    harness.tamper("UPDATE jobs SET revision = -1 WHERE id = 3").await;
    harness.tamper("UPDATE jobs SET spec = '7' WHERE id = 6").await;

    let imported = store.jobs_to_import(JobId(0), 10).await.unwrap();
    let readable = [&jobs[0], &jobs[3], &jobs[4]];
    assert_eq!(imported.iter().filter_map(|job| job.as_ref().ok()).collect::<Vec<_>>(), readable);
    let why: Vec<(i64, &str)> = imported.iter().filter_map(|job| job.as_ref().err()).map(|(id, why)| (id.0, &**why)).collect();
    assert_eq!(why.iter().map(|(id, _)| *id).collect::<Vec<_>>(), [2, 3, 6]);
    assert!(why[0].1.contains("telepathy") && why[1].1.contains("-1") && why[2].1.contains("specification"), "{why:?}");

    for page_jobs in [1, 2, 3, 10] {
        let (mut seen, mut after) = (Vec::new(), None);
        loop {
            let page = store.jobs(&JobFilter::default(), after, page_jobs).await.unwrap();
            after = page.jobs.last().map(|job| job.id);
            assert!(page.jobs.len() == page_jobs as usize || !page.has_more, "{page:?}");
            seen.extend(page.jobs);
            if !page.has_more {
                break;
            }
        }
        assert_eq!(seen.iter().collect::<Vec<_>>(), readable, "in pages of {page_jobs}");
    }
}

pub async fn pages_of_jobs_are_complete_and_in_order<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    for id in [7, 2, 6, 1, 5, 4, 3] {
        change(&*store, 1, &[job(id, 1, &spec(&format!("job {}", 100 - id)))]).await;
    }
    change(&*store, 2, &[deletion(4, 2)]).await;
    let (mut seen, mut after) = (Vec::new(), None);
    loop {
        let page = store.jobs(&JobFilter::default(), after, 2).await.unwrap();
        assert_eq!(page.total, 6);
        seen.extend(page.jobs.iter().map(|job| job.id.0));
        assert!(seen.len() <= 6, "{seen:?}");
        after = page.jobs.last().map(|job| job.id);
        if !page.has_more {
            break;
        }
    }
    assert_eq!(seen, [1, 2, 3, 5, 6, 7]);
    let empty = store.jobs(&JobFilter::default(), Some(JobId(7)), 2).await.unwrap();
    assert_eq!((empty.jobs.len(), empty.total, empty.has_more), (0, 6, false));
}

pub async fn filters_find_jobs_by_name_state_and_labels<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    type Labels = &'static [(&'static str, &'static str)];
    let jobs: [(&str, bool, Labels); 5] = [
        ("Nightly Backup", true, &[("zone", "eu"), ("tier", "1")]),
        ("backup of 100%", false, &[("zone", "us")]),
        ("a_b", true, &[("zone", ""), ("quo\"te\\", "\0\u{1F552}")]),
        ("acb", true, &[]),
        ("ÄPFEL", false, &[("eu", "zone")]),
    ];
    for (id, (name, is_enabled, labels)) in (1..).zip(jobs) {
        let labels = labels.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        change(&*store, 1, &[job(id, 1, &JobSpec { is_enabled, labels, ..spec(name) })]).await;
    }
    let named = |name: &str| JobFilter { name: Some(name.into()), ..JobFilter::default() };
    let labelled = |labels: &[(&str, Option<&str>)]| JobFilter {
        labels: labels.iter().map(|(name, value)| ((*name).into(), value.map(Into::into))).collect(),
        ..JobFilter::default()
    };
    let cases = [
        (JobFilter::default(), vec![1, 2, 3, 4, 5]),
        (named("BACKUP"), vec![1, 2]),
        (named("%"), vec![2]),
        (named("_"), vec![3]),
        (named(""), vec![1, 2, 3, 4, 5]),
        (named("'"), vec![]),
        (named("Äpf"), vec![5]),
        (JobFilter { is_enabled: Some(false), ..JobFilter::default() }, vec![2, 5]),
        (JobFilter { is_enabled: Some(true), ..named("backup") }, vec![1]),
        (labelled(&[("zone", None)]), vec![1, 2, 3]),
        (labelled(&[("zone", Some("eu"))]), vec![1]),
        (labelled(&[("zone", Some(""))]), vec![3]),
        (labelled(&[("zone", None), ("tier", Some("1"))]), vec![1]),
        (labelled(&[("zone", Some("us")), ("tier", None)]), vec![]),
        (labelled(&[("quo\"te\\", Some("\0\u{1F552}"))]), vec![3]),
        (labelled(&[("quo\"te\\", Some("\0"))]), vec![]),
    ];
    for (filter, expected) in cases {
        let page = store.jobs(&filter, None, 10).await.unwrap();
        assert_eq!(page.jobs.iter().map(|job| job.id.0).collect::<Vec<_>>(), expected, "{filter:?}");
        assert_eq!((page.total, page.has_more), (expected.len() as u64, false), "{filter:?}");
        if expected.len() > 1 {
            let page = store.jobs(&filter, None, 1).await.unwrap();
            assert_eq!((page.jobs.len(), page.total, page.has_more), (1, expected.len() as u64, true), "{filter:?}");
        }
    }
}
