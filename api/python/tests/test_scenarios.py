"""The scenarios that the packages for Go and Python must both pass. The fixture `start` runs each one in each language."""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from lab import Driver, Group, Relay, Site, find_free_address

from mqadmin.v1 import api_key_pb2, group_pb2

type Start = Callable[..., Driver]

INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, UNAUTHENTICATED = 3, 5, 7, 16
SHORT_TIMEOUT = {"ack_timeout": {"seconds": 1}}


@dataclass
class Row:
    jobs: list[str]
    """The payloads; see driver.py."""
    attempts: list[str]
    figures: dict[str, int]
    dead_letters: list[tuple[str, str]] = field(default_factory=list)
    """The reason of each, and the end of its error."""
    settings: dict[str, object] = field(default_factory=dict)


TABLE = {
    "results": Row(
        ["ok", "fail ok", "panic ok", "mute ok", "reject", "postpone"],
        ["ok 1", "fail 1", "ok 2", "panic 1", "ok 2", "mute 1", "ok 2", "reject 1", "postpone 1"],
        {"completed": 4, "dead": 1, "retrying": 1},
        [("rejected", "it is invalid")],
    ),
    "delivery limit": Row(
        ["fail", "ok"],
        ["fail 1", "fail 2", "ok 1"],
        {"completed": 1, "dead": 1},
        [("delivery_limit", "it has failed")],
        {"delivery_limit": 2},
    ),
    "ack timeout": Row(
        ["hang ok", "late", "extend"],
        ["hang 1", "ok 2", "late 1", "extend 1"],
        {"completed": 2, "dead": 1},
        [("ack_timeout", "succeeded after the ack timeout")],
        SHORT_TIMEOUT,
    ),
}


@pytest.mark.parametrize("row", TABLE.values(), ids=TABLE)
def test_handler_decides_about_its_job(site: Site, start: Start, row: Row) -> None:
    group = Group(site, **row.settings)
    group.publish(*row.jobs)
    worker = start(group=group.name, concurrency=3)
    group.await_figures(members=1, **row.figures)
    assert sorted(f"{run['verb']} {run['attempt']}" for run in worker.stop()) == sorted(row.attempts)
    for letter, (reason, error) in zip(group.list_dead_letters(), row.dead_letters, strict=True):
        assert (letter.reason, letter.error[-len(error) :]) == (reason, error)


def test_sigterm_finishes_the_running_jobs_and_begins_no_other(site: Site, start: Start) -> None:
    group = Group(site)
    group.publish("wait", "wait", "wait")
    worker = start(group=group.name, concurrency=2)
    assert worker.read()["id"] != worker.read()["id"]
    worker.process.terminate()
    group.await_figures(in_flight=2, waiting=1)  # the worker has unsubscribed
    worker.write("..")
    assert worker.await_exit() == []
    group.await_figures(completed=2, waiting=1)


def test_stop_returns_the_job_without_an_attempt(site: Site, start: Start) -> None:
    group = Group(site)
    group.publish("stop")
    assert start(group=group.name).await_exit(1)[-1]["error"] == "the worker is broken"
    assert [job.attempts for job in group.inspect().oldest_jobs] == [0]


def test_broken_connection_repeats_no_work(site: Site, start: Start, relay: Relay, key_file: Path) -> None:
    group = Group(site)
    group.publish("wait")
    worker = start(group=group.name, **site.describe_tls(key_file, f"{find_free_address()},{relay.address}"))
    worker.read()
    first = group.inspect().members[0].client_id
    relay.cut()
    group.await_other_member(first)
    worker.write(".")
    group.await_figures(members=1, completed=1)
    assert worker.stop() == []


def test_release_ends_the_handler_whose_result_does_not_count(site: Site, start: Start) -> None:
    group = Group(site)
    [job_id] = group.publish("late")
    worker = start(group=group.name)
    worker.read()
    site.groups.ReleaseJobs(group_pb2.ReleaseJobsRequest(name=group.name, client_id=group.inspect().members[0].client_id))
    assert worker.read()["id"] == job_id


def test_worker_follows_its_key_file_until_the_key_is_revoked(site: Site, start: Start, tmp_path: Path) -> None:
    group, path = Group(site), tmp_path / "key"
    old, new = (site.create_key(key_role="worker", groups=[group.name]) for _ in range(2))
    path.write_text(old.secret)
    worker = start(group=group.name, **site.describe_tls(path))
    group.await_figures(members=1)
    first = group.inspect().members[0].client_id
    path.write_text(new.secret)
    site.keys.DeleteApiKey(api_key_pb2.DeleteApiKeyRequest(key=old.secret))
    group.await_other_member(first)
    site.keys.DeleteApiKey(api_key_pb2.DeleteApiKeyRequest(key=new.secret))
    assert worker.await_exit(1)[-1]["code"] == UNAUTHENTICATED


def test_mistake_at_the_start_is_final(site: Site, start: Start, key_file: Path) -> None:
    workers = start(group="unknown"), start(group="unknown", **site.describe_tls(key_file, find_free_address()))
    assert workers[0].await_exit(1)[-1]["code"] == NOT_FOUND
    assert "refused" in workers[1].await_exit(1)[-1]["error"]


def test_jobs_arrive_whole_and_in_order(site: Site, start: Start) -> None:
    group = Group(site)
    producer, worker = start(), start(group=group.name)
    described = {"properties": [["a", "1"], ["a", "2"]], "content_type": "text/plain", "response_topic": "re", "correlation_data": "17"}
    jobs = [{"payload": "ok", "delay": 0.1}, {"payload": "ok" + " " * 5_000_000}, {"payload": "ok"} | described]
    producer.send_batch(*(job | {"topic": group.name} for job in jobs))
    ids = [result["id"] for result in producer.read()]
    runs = {run["id"]: run for run in (worker.read() for _ in jobs)}
    assert [each for each in runs if each != ids[0]] == ids[1:]
    assert [runs[each]["size"] for each in ids] == [len(job["payload"]) for job in jobs]
    assert {name: runs[ids[2]][name] for name in described} == described


def test_refused_job_blocks_no_other(site: Site, start: Start, tmp_path: Path) -> None:
    group, path = Group(site), tmp_path / "key"
    path.write_text(site.create_key(key_role="worker", topics=[group.name, "nobody"]).secret)
    producer = start(**site.describe_tls(path))
    refusals = [
        ({"topic": "nobody"}, NOT_FOUND),
        ({"topic": "secret"}, PERMISSION_DENIED),
        ({"topic": group.name, "delay": 4e7}, INVALID_ARGUMENT),
        ({"topic": group.name, "payload": "x" * 9_000_000}, INVALID_ARGUMENT),
        ({"topic": group.name, "content_type": "x" * 300_000}, INVALID_ARGUMENT),
    ]
    producer.send_batch(*(job for job, _ in refusals), {"topic": group.name, "delay": 3600}, {"topic": group.name})
    results = producer.read()
    assert [(result.get("code"), result.get("unconfirmed")) for result in results[:-2]] == [(code, False) for _, code in refusals]
    assert all(result["id"] for result in results[-2:])
    group.await_figures(waiting=1)
    producer.process.stdin.close()
    producer.await_exit()


def test_lost_answers_store_no_job_twice(site: Site, start: Start, relay: Relay, key_file: Path) -> None:
    group = Group(site)
    producer = start(**site.describe_tls(key_file, relay.address))
    producer.send_batch({"topic": group.name})
    producer.read()
    relay.passes_answers.clear()
    producer.send_batch(*[{"topic": group.name}] * 100)
    group.await_figures(waiting=101)
    relay.cut()
    assert len({result["id"] for result in producer.read()}) == 100
    assert group.read_figures() == {"waiting": 101}


def test_full_group_delays_no_other(site: Site, start: Start) -> None:
    full, other, producer = Group(site, max_messages=1), Group(site), start()
    full.publish("first")
    producer.send_batch({"topic": other.name})
    producer.read()
    producer.send_batch(*[{"topic": full.name}] * 2100, timeout=0.5)
    unconfirmed = [result["unconfirmed"] for result in producer.read()]
    assert (unconfirmed[0], any(unconfirmed[2048:])) == (True, False)
    producer.send_batch({"topic": other.name})
    assert producer.read()[0]["id"]
