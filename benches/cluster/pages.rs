//! How long the pages take with many jobs and a long history, and how much open browser tabs cost a controller.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use chrono_flow_model::JobSpec;
use serde_json::json;

use crate::api::Api;
use crate::cluster::{Cluster, ELECTION_TIMEOUT_MS};
use crate::database::Database;
use crate::support::figures::{Cpu, median, percentile};
use crate::support::{Effort, now, occurrences};
use crate::takeover::ms;

const SLOTS: u32 = 16;
const DAYS: i64 = 30;
const DAY_MS: i64 = 86_400_000;
const STEPS: usize = 50;
/// More than the overview shows.
const FAILING: usize = 25;
const RUNS_PAGE: &str = "/ui/runs";
const TABS: usize = 100;
/// How often a page refreshes itself (`src/ui/scripts/live.js`).
const REFRESH: Duration = Duration::from_secs(3);
const WATCHED: Duration = Duration::from_secs(21);
/// Typical runs: one in 40 fails, one in 200 is skipped. `$1` is their number, `$2` the first instant, `$3` the time span. The ids are
/// those of `RunId::at`. In the newer half, `$4` runs share each instant.
const RUNS: &str = "INSERT INTO runs
    SELECT at / 86400000, id, at / 86400000, job_id, name, 1, 'schedule', NULL, at, 1, state, CASE state WHEN 'skipped' THEN 'missed' END,
        worker, started, started + 400, CASE state WHEN 'succeeded' THEN 0 WHEN 'failed' THEN 2 END, NULL, NULL, 0, false, NULL,
        CASE state WHEN 'skipped' THEN at END, CASE state WHEN 'skipped' THEN 1 END, 1, 1
    FROM (
        SELECT at, job_id, name, state, (lpad(to_hex(at), 12, '0') || '7000' || '8000' || lpad(to_hex(n), 12, '0'))::uuid AS id,
            CASE WHEN state <> 'skipped' THEN 'worker-1' END AS worker, CASE WHEN state <> 'skipped' THEN at + 2 END AS started
        FROM (
            SELECT n, $2::bigint + (n - CASE WHEN 2 * n < $1::bigint THEN 0 ELSE n % $4::bigint END) * $3::bigint / $1::bigint AS at,
                job_id, name, CASE WHEN n % 200 = 7 THEN 'skipped' WHEN n % 40 = 3 THEN 'failed' ELSE 'succeeded' END AS state
            FROM generate_series(0, $1::bigint - 1) AS n
            JOIN (SELECT id AS job_id, name, row_number() OVER (ORDER BY id) - 1 AS place FROM jobs) AS jobs
                ON place = n % (SELECT count(*) FROM jobs)
        ) AS fires
    ) AS rows";
/// One flow on each of the 30 days before `$2`. Its steps are the jobs from the id `$1` on, in a chain.
const FLOWS: &str = "INSERT INTO runs (day, id, output_day, job_id, job_name, job_revision, trigger, scheduled_at, attempt, state,
        worker_id, started_at, finished_at, exit_code, output_bytes, output_truncated, ledger, ledger_index, flow_id, flow)
    SELECT at / 86400000, (prefix || lpad(to_hex(step + 1), 12, '0'))::uuid, at / 86400000, id, name, 1,
        CASE step WHEN 0 THEN 'schedule' ELSE 'after' END, at, 1, 'succeeded', 'worker-1', at + step * 1000, at + step * 1000 + 900, 0, 0,
        false, 1, 1, flow, json_build_object('id', flow, 'step', step, 'steps', steps, 'part', NULL, 'parts', NULL, 'worker', NULL,
            'after', CASE step WHEN 0 THEN '[]' ELSE json_build_array(json_build_object('step', step - 1, 'on', 'success')) END,
            'resumes', 0, 'released_at', to_char(to_timestamp(at / 1000 + step) AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.MSZ'))::text
    FROM (SELECT id, name, id - $1::bigint AS step, count(*) OVER () AS steps FROM jobs WHERE id >= $1::bigint) AS steps,
        generate_series($2::bigint - 29::bigint * 86400000, $2::bigint, 86400000) AS at,
        concat(lpad(to_hex(at), 12, '0'), '70009000') AS prefix, CAST(prefix || '000000000000' AS uuid) AS flow";
const FATES: &str = "INSERT INTO fates
    SELECT scope, scheduled_at / 300000, count(*), count(*) FILTER (WHERE state = 'succeeded'), count(*) FILTER (WHERE state = 'failed'), 0, 0,
        count(*) FILTER (WHERE state = 'skipped'), 0, 0
    FROM runs, LATERAL (VALUES ('/'), (split_part(job_name, '/', 1) || '/'), (job_id::text)) AS scopes (scope)
    GROUP BY 1, 2 ON CONFLICT DO NOTHING";
/// Each job always ends in the same way, so no job has recovered.
const FAILURES: &str = "INSERT INTO failures
    SELECT job_id, state, max(scheduled_at) FROM runs WHERE state = 'failed' GROUP BY 1, 2 ON CONFLICT DO NOTHING";

pub fn run(effort: Effort) -> Result<()> {
    let (jobs, runs, rounds) = (effort.pick(100_000, 10_000), effort.pick(5_000_000, 500_000), effort.pick(30, 10));
    println!("\n## Pages, with {jobs} jobs and {runs} runs in PostgreSQL: {rounds} rounds through all of them\n");
    let mut cluster = Cluster::start(SLOTS, ELECTION_TIMEOUT_MS)?;
    cluster.populate((0..jobs).map(job))?;
    fill(&cluster.database, jobs as i64, runs, 1)?;
    let leader = cluster.wait_ready()?;
    let api = cluster.api(leader);
    let root = add_flow(&api, &cluster.database)?;
    for sql in [FATES, FAILURES, "VACUUM ANALYZE"] {
        cluster.database.execute(sql, &[])?;
    }
    add_failures(&api)?;
    compare(&api, &paths(&api, root)?, rounds)?;
    println!("\naim: the overview and the grid (/ui/jobs/{root}) take at most 5 times as long as {RUNS_PAGE}");
    let pid = cluster.controller(leader)?.pid()?;
    let alone = share(pid)?;
    let with_tabs = while_open(&cluster, leader, || share(pid))?;
    println!("\n{TABS} open tabs take {:.1} % of a core ({with_tabs:.1} % with them, {alone:.1} % without); aim: 5 %", with_tabs - alone);
    Ok(())
}

/// Each round opens every page, so that other load on the machine slows all of them alike. The first page is the measure.
fn compare(api: &Api, paths: &[String], rounds: usize) -> Result<()> {
    let mut results = vec![(Vec::new(), 0); paths.len()];
    for _ in 0..rounds {
        for (path, (took, bytes)) in paths.iter().zip(&mut results) {
            let began = Instant::now();
            let answer = api.open(path, None)?;
            took.push(ms(began.elapsed()));
            *bytes = answer.into_body().read_to_string()?.len();
        }
    }
    let measure = median(results[0].0.clone());
    println!("| page | first byte, ms: p50 | by {RUNS_PAGE} | max | kB |\n|---|--:|--:|--:|--:|");
    for (path, (mut took, bytes)) in paths.iter().zip(results) {
        took.sort_by(f64::total_cmp);
        let usual = median(took.clone());
        println!(
            "| {path:<41.41} | {usual:>6.1} | {:>5.1} | {:>6.1} | {:>3} |",
            usual / measure,
            percentile(&took, 100.0),
            bytes.div_ceil(1_000)
        );
    }
    Ok(())
}

/// Creates jobs that follow each other. Returns the id of the first.
fn add_chain(api: &Api, folder: &str, commands: &[&str]) -> Result<i64> {
    for (step, command) in commands.iter().enumerate() {
        let after = Vec::from_iter(step.checked_sub(1).map(|parent| format!("{folder}/step-{parent}")));
        api.post("/jobs", &json!({"name": format!("{folder}/step-{step}"), "after": after, "command": command}).to_string())?;
    }
    api.job_id(&format!("{folder}/step-0"))
}

/// Creates a flow with a month of history. Returns its root.
fn add_flow(api: &Api, database: &Database) -> Result<i64> {
    let jobs = database.count("jobs")? + STEPS as i64;
    let root = add_chain(api, "warehouse", &[":"; STEPS])?;
    wait_recorded(database, jobs)?;
    let rows = database.execute(FLOWS, &[&root, &(now().0 - DAY_MS / 2)])?;
    ensure!(rows == DAYS as u64 * STEPS as u64, "the flow has {rows} runs");
    Ok(root)
}

/// Only real failures put jobs in trouble. Every fifth one is in a flow.
fn add_failures(api: &Api) -> Result<()> {
    const FAILS: &str = "echo The disk is full; exit 1";
    for n in 0..FAILING {
        let commands: &[&str] = if n % 5 == 0 { &[":", ":", ":", FAILS, ":", ":", ":", ":"] } else { &[FAILS] };
        api.post(&format!("/jobs/{}/run", add_chain(api, &format!("unlucky-{n}"), commands)?), r#"{"flow": true}"#)?;
    }
    // A page of runs that folds these flows would be a slower measure. So plain runs push them off it.
    (1..=200).try_for_each(|job| api.run(job))?;
    std::thread::sleep(REFRESH);
    ensure!(api.get("/ui/")?.contains("The disk is full"), "the overview shows no failure");
    Ok(())
}

fn wait_recorded(database: &Database, jobs: i64) -> Result<()> {
    while database.count("jobs")? < jobs {
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

pub fn of_occurrences(effort: Effort) -> Result<()> {
    let mut cluster = Cluster::start(SLOTS, ELECTION_TIMEOUT_MS)?;
    cluster.populate(occurrences::jobs())?;
    fill(&cluster.database, occurrences::JOBS, occurrences::runs(effort), occurrences::JOBS)?;
    cluster.database.execute("VACUUM ANALYZE", &[])?;
    let api = cluster.api(cluster.wait_ready()?);
    occurrences::compare(effort, "PostgreSQL", |path| api.get(path))
}

/// Each runs once a day. They are in a hundred folders, and have one of ten labels.
fn job(n: usize) -> JobSpec {
    let spec = JobSpec::new(&format!("team-{}/job number {n}", n % 100), &format!("{} {} * * *", n % 60, n / 60 % 24), ":");
    JobSpec { labels: [("tier".to_owned(), (n % 10).to_string())].into(), ..spec }
}

fn fill(database: &Database, jobs: i64, runs: i64, per_instant: i64) -> Result<()> {
    let began = Instant::now();
    wait_recorded(database, jobs)?;
    let to = now().0 - 60_000;
    let from = to - DAYS * DAY_MS;
    for day in from / DAY_MS..=to / DAY_MS {
        let is_new = database.execute("INSERT INTO run_days VALUES ($1, 0) ON CONFLICT DO NOTHING", &[&(day as i32)])? == 1;
        if is_new {
            database.execute(&format!("CREATE TABLE runs_of_{day} PARTITION OF runs FOR VALUES FROM ({day}) TO ({})", day + 1), &[])?;
        }
    }
    database.execute(RUNS, &[&runs, &from, &(to - from), &per_instant])?;
    database.execute("UPDATE run_days SET runs = (SELECT count(*) FROM runs WHERE runs.day = run_days.day)", &[])?;
    eprintln!("the history was made in {:.0} s", began.elapsed().as_secs_f64());
    Ok(())
}

fn paths(api: &Api, root: i64) -> Result<Vec<String>> {
    let failed: serde_json::Value = serde_json::from_str(&api.get("/runs?state=failed&trigger=schedule&limit=1")?)?;
    let (run, job) = (&failed[0]["id"], &failed[0]["job_id"]);
    let (run, at) = (run.as_str().context("a run has an id")?, failed[0]["scheduled_at"].as_str().context("a run has an instant")?);
    let month = format!("from={}", jiff::Timestamp::from_millisecond(now().0 - DAYS * DAY_MS + DAY_MS)?);
    Ok(vec![
        RUNS_PAGE.into(),
        "/ui/".into(),
        format!("/ui/jobs/{root}"),
        "/ui/jobs?kind=flows".into(),
        "/ui/jobs".into(),
        "/ui/jobs?sort=next_run".into(),
        "/ui/jobs?folder=team-7".into(),
        "/ui/jobs?name=number%2077".into(),
        "/ui/jobs?label=tier%3D1".into(),
        "/ui/jobs?paused=no".into(),
        "/ui/jobs?last=succeeded".into(),
        "/ui/jobs?last=failed".into(),
        "/ui/jobs?last=lost".into(),
        format!("/ui/jobs/{job}"),
        format!("/ui/jobs/{job}?days=30"),
        format!("/ui/jobs/{job}/definition"),
        format!("/ui/jobs/{job}/changes"),
        format!("/ui/jobs/{job}/edit"),
        "/ui/runs?show=failed".into(),
        "/ui/runs?folder=team-7".into(),
        "/ui/runs?worker=unknown".into(),
        format!("/ui/runs/{run}"),
        format!("/ui/why?job={job}&at={at}"),
        "/ui/plan".into(),
        "/ui/cluster".into(),
        "/ui/audit".into(),
        format!("/fates?{month}"),
        format!("/fates?folder=team-7&{month}"),
        format!("/fates?job={job}&{month}"),
    ])
}

/// The processor usage of a process, in percent of a core.
fn share(pid: u32) -> Result<f64> {
    let (before, began) = (Cpu::of(pid)?, Instant::now());
    std::thread::sleep(WATCHED);
    Ok(Cpu::of(pid)?.since(before).own_ms / ms(began.elapsed()) * 100.0)
}

/// Runs `act` while browsers show the overview. Each checks for changes every few seconds.
fn while_open<T>(cluster: &Cluster, leader: u64, act: impl FnOnce() -> Result<T>) -> Result<T> {
    let is_over = AtomicBool::new(false);
    let tab = |n: usize| -> Result<()> {
        let (api, mut tag) = (cluster.api(leader), None);
        std::thread::sleep(REFRESH * n as u32 / TABS as u32);
        while !is_over.load(Ordering::Relaxed) {
            let answer = api.open("/ui/", tag.as_deref())?;
            tag = answer.headers().get("etag").and_then(|tag| tag.to_str().ok()).map(str::to_owned);
            answer.into_body().read_to_string()?;
            std::thread::sleep(REFRESH);
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let tabs: Vec<_> = (0..TABS).map(|n| scope.spawn(move || tab(n))).collect();
        std::thread::sleep(REFRESH);
        let done = act();
        is_over.store(true, Ordering::Relaxed);
        tabs.into_iter().try_for_each(|tab| tab.join().map_err(|_| anyhow!("a tab has panicked"))?)?;
        done
    })
}
