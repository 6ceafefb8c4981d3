//! Tests of the orders of lists of jobs: in the API, in the client and on the page.

use serde_json::{Value, json};

use crate::teams::{Caller, Teams, path};
use crate::wait::eventually;

fn names(jobs: &Value) -> Vec<String> {
    jobs.as_array().unwrap().iter().map(|job| job["name"].as_str().unwrap().to_owned()).collect()
}

/// The names on one page, and the address of the next one.
fn page(caller: &Caller, address: &str) -> (Vec<String>, Option<String>) {
    let answer = caller.get(address);
    let next = answer.header("link").map(|link| link[1..link.find('>').unwrap()].to_owned());
    (names(&answer.expect(200)), next)
}

/// Follows the links, with two jobs on a page.
fn listed(caller: &Caller, query: &str) -> Vec<String> {
    let (mut all, mut next) = (Vec::new(), Some(format!("/jobs?limit=2&{query}")));
    while let Some(address) = next {
        let found;
        (found, next) = page(caller, &address);
        all.extend(found);
        assert!(all.len() < 100, "the list does not end: {all:?}");
    }
    all
}

#[test]
fn the_api_and_the_client_sort_jobs_alike() {
    let teams = Teams::start();
    let admin = teams.admin();
    let create = |(name, year): (&str, Option<u32>)| {
        let (at, labels) = (year.map(|year| format!("{year}-01-01T00:00:00Z")), json!({"once": year.is_some().to_string()}));
        admin.send("POST", "/jobs", json!({"name": name, "command": "true", "at": at, "labels": labels})).expect(201)
    };
    let jobs = [("Zebra", Some(2091)), ("a/job-10", None), ("Äpfel", Some(2093)), ("a-b", Some(2090)), ("a/job-9", Some(2092))].map(create);
    let check = |sort: &str, expected: &[&str]| {
        assert_eq!(listed(&admin, &format!("sort={sort}")), expected, "{sort}");
        assert_eq!(names(&admin.shell.json(&["job", "list", "--sort", sort])), expected, "{sort}");
    };
    let by_id = ["Zebra", "a/job-10", "Äpfel", "a-b", "a/job-9"];
    check("name", &["a/job-9", "a/job-10", "a-b", "Äpfel", "Zebra"]);
    check("-name", &["Zebra", "Äpfel", "a-b", "a/job-10", "a/job-9"]);
    check("next_run", &["a-b", "Zebra", "a/job-9", "Äpfel", "a/job-10"]);
    check("-next_run", &["Äpfel", "a/job-9", "Zebra", "a-b", "a/job-10"]);
    check("id", &by_id);
    assert_eq!(listed(&admin, ""), by_id);
    assert_eq!(names(&admin.shell.json(&["job", "list"])), by_id);
    let table = admin.shell.ok(&["job", "list"]);
    assert!(table.lines().nth(1).unwrap().contains("a/job-9") && table.lines().last().unwrap().contains("Zebra"), "{table}");
    assert_eq!(listed(&admin, "sort=-name&label=once%3Dtrue&name=a"), ["Zebra", "a-b", "a/job-9"]);
    assert_eq!(listed(&teams.caller(&[("viewer", "a")]), "sort=-next_run"), ["a/job-9", "a/job-10"]);

    admin.send("PATCH", &path(&jobs[0]), json!({"name": "0", "at": "2099-01-01T00:00:00Z"})).expect(200);
    admin.delete(&path(&jobs[2]));
    admin.send("PUT", "/folders/a", json!({"pause": {}})).expect(200);
    check("name", &["0", "a/job-9", "a/job-10", "a-b"]);
    check("next_run", &["a-b", "0", "a/job-9", "a/job-10"]);
    assert_eq!(listed(&admin, "sort=-changed")[0], "0");

    let of_name = page(&admin, "/jobs?limit=1&sort=name").1.unwrap();
    for bad in ["/jobs?sort=size", "/jobs?sort=name&cursor=j1", &of_name.replacen("sort=name", "sort=-name", 1)] {
        assert_eq!(admin.get(bad).expect(400)["code"], "invalid_parameter", "{bad}");
    }
    assert!(admin.shell.fails(2, &["job", "list", "--sort", "size"]).contains("next_run"));
}

#[test]
fn a_job_that_fires_between_two_pages_is_listed_once() {
    let teams = Teams::start();
    let admin = teams.admin();
    let create = |name| admin.send("POST", "/jobs", json!({"name": name, "command": "true", "schedule": "* * * * * *"})).expect(201);
    let jobs = ["a", "b", "c"].map(create);
    let (first, next) = page(&admin, "/jobs?limit=2&sort=next_run");
    let next_run = || admin.get(&path(&jobs[0])).expect(200)["next_fire_at"].clone();
    let before = next_run();
    eventually("the job fires", || (next_run() != before).then_some(()));
    page(&admin, "/jobs?sort=next_run");
    assert_eq!([first, page(&admin, &next.unwrap()).0].concat(), ["a", "b", "c"]);
}

#[test]
fn the_page_lists_jobs_by_name_and_its_links_keep_the_order() {
    let teams = Teams::start();
    let admin = teams.admin();
    for number in (1..=52).rev() {
        let job = json!({"name": format!("f/job-{number}"), "command": "true", "at": format!("{}-01-01T12:00:00Z", 2200 - number)});
        admin.send("POST", "/jobs", job).expect(201);
    }
    let numbers = |address: &str| {
        let (mut all, mut next) = (Vec::new(), Some(address.to_owned()));
        while let Some(text) = next.map(|address| admin.get(&address).text) {
            all.extend(text.split("<bdi>job-").skip(1).map(|rest| rest.split('<').next().unwrap().parse::<u32>().unwrap()));
            next = text.split('"').find(|link| link.contains("cursor=")).map(|link| link.replace("&amp;", "&"));
        }
        all
    };
    assert_eq!(numbers("/ui/jobs"), Vec::from_iter(1..=52));
    assert_eq!(numbers("/ui/jobs?folder=f&sort=next_run"), Vec::from_iter((1..=52).rev()));
    let text = admin.get("/ui/jobs?folder=f").text;
    assert!(text.contains("/ui/jobs?folder=f&amp;sort=-name") && text.contains("Once, at 1 Jan 2199") && !text.contains("No schedule<"));
}
