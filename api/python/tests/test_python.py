"""What only the package for Python has, and what the scenarios would need a minute for."""

import asyncio
import pickle
import queue
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from lab import PATIENCE, Group, Relay, Site, await_equal, find_free_address, run_in_thread

import mqadmin
from mqadmin import _link
from mqadmin._client import guard_method
from mqadmin.v1 import identity_pb2, identity_pb2_grpc


def test_key_travels_as_a_property_and_marks_a_repeat(site: Site) -> None:
    group, jobs = Group(site), queue.SimpleQueue()
    with mqadmin.Producer(site.broker.config) as producer, run_in_thread(mqadmin.Worker(jobs.put, group.name, site.broker.config)):
        job_id = producer.publish(group.name, "ä", key="order-17", properties={"tenant": "a"})
        job = jobs.get(timeout=PATIENCE)
        again = producer.publish(group.name, "again", key="order-17")
    assert (again, again.is_repeat, job_id.is_repeat) == (job_id, True, False)
    assert (job.id, job.payload, job.get_property("job-key"), job.get_property("tenant")) == (job_id, "ä".encode(), "order-17", "a")
    with pytest.raises(mqadmin.Error, match="closed"):
        producer.publish(group.name)


def test_wrong_types_are_named(site: Site) -> None:
    with mqadmin.Producer(site.broker.config) as producer:
        with pytest.raises(TypeError, match="must be bytes or str, not dict"):
            producer.publish("jobs", {"a": 1})
        with pytest.raises(TypeError, match="property 'a'"):
            producer.publish("jobs", properties={"a": 1})


def test_threads_share_a_producer(site: Site) -> None:
    group = Group(site)
    with mqadmin.Producer(site.broker.config) as producer, ThreadPoolExecutor(8) as threads:
        ids = [*threads.map(producer.publish, [group.name] * 200), *producer.publish_batch([mqadmin.NewJob(group.name)] * 5000)]
    assert len(set(ids)) == 5200
    assert group.read_figures() == {"waiting": 5200}


def test_handler_that_only_returns_its_work_completes_nothing(site: Site) -> None:
    group = Group(site)
    group.publish("job")
    with pytest.raises(mqadmin.Stop, match="coroutine"):
        mqadmin.Worker(lambda _: asyncio.sleep(0), group.name, site.broker.config).run()
    group.await_figures(waiting=1)


def test_cancelled_worker_finishes_its_job(site: Site) -> None:
    group = Group(site)

    async def work() -> None:
        begun, may_end = asyncio.Event(), asyncio.Event()

        async def handle(_: mqadmin.Job) -> None:
            begun.set()
            await may_end.wait()

        async with mqadmin.AsyncProducer(site.broker.config) as producer:
            await producer.publish(group.name)
        task = asyncio.create_task(mqadmin.Worker(handle, group.name, site.broker.config).run_async())
        await begun.wait()
        task.cancel()
        await asyncio.sleep(0)
        may_end.set()
        await task

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(work())
    assert group.read_figures() == {"completed": 1}


def test_silent_node_is_left(
    site: Site, relay: Relay, key_file: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    group, config = Group(site), mqadmin.Config(**site.describe_tls(key_file, f"{relay.address},{site.address}"))
    with mqadmin.Producer(config) as producer:
        producer.publish(group.name)
        relay.passes_answers.clear()
        monkeypatch.setattr(_link, "TICK_SECONDS", 0.02)
        producer.publish(group.name, timeout=PATIENCE)
    assert "has not answered three heartbeats" in caplog.text
    assert group.read_figures() == {"waiting": 2}


def test_worker_waits_for_its_provider(site: Site, relay: Relay, key_file: Path) -> None:
    group, is_down, failures = Group(site), threading.Event(), []

    def get_token() -> str:
        if is_down.is_set():
            failures.append(ConnectionRefusedError())
            raise failures[-1]
        return key_file.read_text().strip()

    config = mqadmin.Config(**site.describe_tls(key_file, relay.address), token=get_token)
    with run_in_thread(mqadmin.Worker(lambda _: None, group.name, config)):
        group.await_figures(members=1)
        is_down.set()
        relay.cut()
        await_equal(lambda: len(failures) >= 3, True)
        is_down.clear()
        group.publish("job")
        group.await_figures(members=1, completed=1)
    key_file.unlink()
    with pytest.raises(mqadmin.Error) as caught:
        mqadmin.connect(config)
    assert caught.value.code == grpc.StatusCode.UNAUTHENTICATED


def test_client_uses_the_contexts_and_variables_of_the_command(
    site: Site, key_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def find_role(context: str = "") -> str:
        with mqadmin.connect(mqadmin.load_config(context)) as channel:
            role = identity_pb2_grpc.IdentityServiceStub(channel).ShowIdentity(identity_pb2.ShowIdentityRequest()).caller_role
        flags = ["--context", context] if context else []
        assert subprocess.check_output(["mqadmin", *flags, "whoami", "--jq", ".caller_role"], text=True).strip() == role
        return role

    for name in ("SOCKET", "ADDRESS", "CONTEXT", "TOKEN", "TOKEN_FILE"):
        monkeypatch.delenv(f"MQADMIN_{name}", raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    settings = site.describe_tls(key_file, f"{find_free_address()},{site.address}")
    subprocess.run(["mqadmin", "context", "add", "prod", *(f"{k.replace('_', '-')}={v}" for k, v in settings.items())], check=True)
    subprocess.run(["mqadmin", "context", "use", "prod"], check=True)
    assert find_role() == "operator"
    monkeypatch.setenv("MQADMIN_TOKEN", site.create_key(key_role="viewer").secret)
    assert find_role() == "viewer"
    monkeypatch.setenv("MQADMIN_SOCKET", site.broker.config.socket)
    assert (find_role(), find_role("prod")) == ("admin", "viewer")
    with pytest.raises(ValueError, match="no context 'test'"):
        mqadmin.load_config("test")
    (tmp_path / "mqadmin/config.yaml").chmod(0o666)
    with pytest.raises(PermissionError, match="chmod 600"):
        mqadmin.load_config("prod")


def test_client_checks_the_certificate(site: Site, key_file: Path) -> None:
    for change in ({"server_name": "other.test"}, {"cacert": ""}):
        with pytest.raises(mqadmin.Error, match="cannot reach a broker"):
            mqadmin.connect(mqadmin.Config(**site.describe_tls(key_file) | change))


def test_client_reaches_a_named_node(site: Site) -> None:
    with mqadmin.connect(site.broker.config, node="nobody@127.0.0.1") as channel, pytest.raises(grpc.RpcError) as caught:
        identity_pb2_grpc.IdentityServiceStub(channel).ShowIdentity(identity_pb2.ShowIdentityRequest())
    error = pickle.loads(pickle.dumps(mqadmin.Error.from_rpc(caught.value)))
    assert error.reason == "NODE_UNKNOWN"


def test_only_changes_are_guarded() -> None:
    assert guard_method("/mqadmin.v1.GroupService/AddGroup") == "/r6.mqadmin.v1.GroupService/AddGroup"
    assert guard_method("/mqadmin.v1.GroupService/ShowGroups") == "/mqadmin.v1.GroupService/ShowGroups"
