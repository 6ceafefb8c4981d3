"""Uses a client that openapi-python-client has generated, as an application would. Arguments: the URL of the server, and a token."""

# The package exists only during the test.
# mypy: disable-error-code="import-not-found"

import importlib
import inspect
import sys
import time
from datetime import UTC, datetime, timedelta
from typing import Any

import httpx
from chrono_flow_client import AuthenticatedClient, models

URL, TOKEN = sys.argv[1:]
CLIENT = AuthenticatedClient(URL, token=TOKEN, raise_on_unexpected_status=True)
DOCUMENT = httpx.get(f"{URL}/openapi.json").json()
OPERATIONS = {operation["operationId"]: operation for methods in DOCUMENT["paths"].values() for operation in methods.values()}
GENERAL_HEADERS = {"cache-control", "content-encoding", "content-length", "content-type", "date", "vary", "x-content-type-options"}
WAIT_S_MAX = 60


def module(operation: str) -> Any:
    return importlib.import_module(f"chrono_flow_client.api.default.{operation}")


def send(operation: str, status: int, *path: object, **arguments: object) -> Any:
    """Calls an operation. The response must have this status, and only headers that the document describes."""
    response = module(operation).sync_detailed(*path, **{"client": CLIENT, **arguments})
    assert response.status_code == status, response
    described = {name.lower() for name in OPERATIONS[operation]["responses"][str(status)].get("headers", {})}
    assert set(response.headers) <= described | GENERAL_HEADERS, (operation, response.headers)
    return response


def call(operation: str, status: int, *path: object, **arguments: object) -> Any:
    return send(operation, status, *path, **arguments).parsed


def wait_for_success(job: int, trigger: object) -> Any:
    deadline = time.monotonic() + WAIT_S_MAX
    while True:
        runs = [run for run in call("get_jobs_id_runs", 200, job) if run.trigger is trigger]
        if [run.state for run in runs] == [models.RunState.SUCCEEDED]:
            return runs[0]
        assert time.monotonic() < deadline, runs
        time.sleep(0.05)


def nothing_is_left_out() -> None:
    for name, operation in OPERATIONS.items():
        source = inspect.getsource(module(name))
        for status in operation["responses"]:
            assert f"status_code == {status}" in source, (name, status)
        assert ("body:" in source) == ("requestBody" in operation), name
    assert set(DOCUMENT["components"]["schemas"]) <= set(models.__all__)
    compact = call("get_openapi_json", 200, compact=True)
    assert compact["components"] == DOCUMENT["components"]
    assert compact["paths"]["/jobs"]["post"]["requestBody"]["content"]["application/json"]["schema"].keys() == {"$ref"}


def jobs_keep_their_types() -> None:
    first = call("post_jobs", 201, body=models.JobSpec(name="first", command="true"))
    assert isinstance(first, models.Job) and first.catch_up is models.CatchUp.LAST
    assert first.time_zone == "Asia/Tokyo", "the default of the server counts"

    request = models.HttpRequest(url=models.SecretReference(secret="url"), method=models.Method.POST, body="text")
    spec = models.JobSpecByName(http=request, after=[models.Parent(job="first", on=models.On.FAILURE)])
    second = call("put_jobs_by_name_name", 201, "shop/second", body=spec)
    assert (second.http.url, second.http.body, second.after) == (request.url, "text", spec.after)
    page = send("get_jobs", 200, limit=1, sort=models.GetJobsSort("-id"))
    assert [job.name for job in page.parsed] == ["shop/second"] and "Link" in page.headers
    call("delete_jobs_id", 204, second.id)
    assert call("get_jobs_id", 404, second.id).code == "no_such_job"
    assert call("post_jobs", 409, body=models.JobSpec(name="first", command="true")).job_id == first.id
    assert isinstance(call("get_jobs", 401, client=AuthenticatedClient(URL, token="wrong")), models.Problem)


def a_patch_changes_only_its_fields() -> None:
    retry = models.Retry(max_attempts=3, backoff_s=7)
    spec = models.JobSpec(name="patched", command="true", is_enabled=False, retry=retry, jitter_s=5)
    spec.labels = models.JobSpecLabels.from_dict({"kept": "1", "removed": "2"})
    created = send("post_jobs", 201, body=spec)
    patch = models.JobPatch(retry=models.RetryPatch(max_attempts=4), jitter_s=None, labels={"removed": None})
    job = call("patch_jobs_id", 200, created.parsed.id, body=patch, if_match=created.headers["ETag"])
    assert (job.is_enabled, job.retry.max_attempts, job.retry.backoff_s, job.jitter_s) == (False, 4, 7, 0)
    assert job.labels.to_dict() == {"kept": "1"}
    assert call("patch_jobs_id", 412, job.id, body=patch, if_match=created.headers["ETag"]).revision == job.revision


def create_greeter(name: str) -> Any:
    parameters = models.JobSpecParameters()
    parameters["WHO"] = models.ParameterRule(default="nobody", pattern="[a-z]+")
    return call("post_jobs", 201, body=models.JobSpec(name=name, command='echo "hello $WHO"', parameters=parameters)).id


def a_run_starts_once_and_has_its_output() -> None:
    job = create_greeter("manual")
    start = models.StartRun(parameters=models.StartRunParameters.from_dict({"WHO": "ada"}))
    run = call("post_jobs_id_run", 202, job, body=start, idempotency_key="once")
    assert call("post_jobs_id_run", 202, job, body=start, idempotency_key="once").id == run.id
    assert wait_for_success(job, models.Trigger.MANUAL).id == run.id
    assert call("get_runs_run_output", 200, run.id) == "hello ada\n"
    assert call("get_runs_run_occurrence", 200, run.id).result is models.OccurrenceResult.DONE


def timers_are_set_moved_and_deleted() -> None:
    job = create_greeter("timed")
    later = datetime.now(UTC).replace(microsecond=0) + timedelta(days=3)
    timer = call("put_jobs_id_timers_key", 201, job, "cart/1", body=models.SetTimer(at=later))
    assert (timer.key, timer.at) == ("cart/1", later) and call("get_jobs_id_timers_key", 200, job, "cart/1") == timer
    batch = models.TimerBatch.from_dict({"set": [{"key": "cart/2", "at": later.isoformat()}], "delete": ["unknown"]})
    results = call("post_jobs_id_timers", 200, job, body=batch)
    assert (results.set_[0].status, results.delete[0].error.code) == (201, "no_such_timer")
    call("delete_jobs_id_timers_key", 204, job, "cart/2")
    assert call("get_jobs_id_timers", 200, job) == [timer]

    moved = models.SetTimer(at=datetime.now(UTC), parameters=models.SetTimerParameters.from_dict({"WHO": "bob"}))
    call("put_jobs_id_timers_key", 200, job, "cart/1", body=moved)
    assert call("get_runs_run_output", 200, wait_for_success(job, models.Trigger.TIMER).id) == "hello bob\n"


def every_list_can_be_read() -> None:
    for name, operation in OPERATIONS.items():
        if name.startswith("get_") and not any(parameter["required"] for parameter in operation["parameters"]):
            assert call(name, 200) is not None, name


nothing_is_left_out()
jobs_keep_their_types()
a_patch_changes_only_its_fields()
a_run_starts_once_and_has_its_output()
timers_are_set_moved_and_deleted()
every_list_can_be_read()
