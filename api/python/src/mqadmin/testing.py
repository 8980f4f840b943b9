"""A temporary broker for tests. pytest finds the fixture `mqadmin_broker` by itself."""

import contextlib
import json
import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import pytest

from mqadmin import Config, connect
from mqadmin.v1.group_pb2 import AddGroupRequest, GroupSettings
from mqadmin.v1.group_pb2_grpc import GroupServiceStub

_STOP_SECONDS = 60


@dataclass(frozen=True)
class Broker:
    """A running node that accepts every client of this machine."""

    config: Config
    """For a worker, a producer or `connect`."""
    mqtt: str
    http: str
    """`mqtt` and `http` are the host:port of these listeners."""

    def add_group(self, name: str, topic: str, **settings: Any) -> None:  # noqa: ANN401 - they differ in type
        """Declare a group. The settings are the fields of `GroupSettings`, such as `delivery_limit=1`. Durations are timedeltas."""
        with connect(self.config) as channel:
            GroupServiceStub(channel).AddGroup(AddGroupRequest(name=name, topic=topic, settings=GroupSettings(**settings)))


@contextlib.contextmanager
def run_broker(settings: Mapping[str, str] | None = None) -> Iterator[Broker]:
    """Run the program `broker` from PATH, with settings such as {"delayed_publish": "on"}, and delete its data afterwards."""
    if not shutil.which("broker"):
        raise FileNotFoundError("the program broker is not in PATH; install it as the README of mqadmin says")
    variables = {"BROKER_" + key.upper().replace(".", "__"): value for key, value in (settings or {}).items()}
    with subprocess.Popen(["broker", "console", "--temporary"], stdout=subprocess.PIPE, env=os.environ | variables) as process:
        try:
            line = process.stdout.readline() if process.stdout else b""
            if not line:
                raise RuntimeError(f"the broker has exited with the code {process.wait()}; its log is on standard error")
            node = json.loads(line)
            yield Broker(Config(socket=node["socket"]), node["mqtt"], node["http"])
        finally:
            process.terminate()
            try:
                process.wait(_STOP_SECONDS)
            finally:
                process.kill()


@pytest.fixture
def mqadmin_broker(monkeypatch: pytest.MonkeyPatch) -> Iterator[Broker]:
    """Start a broker for one test. Workers, producers and `mqadmin` commands without settings of their own connect to it."""
    with run_broker() as broker:
        for name in ("MQADMIN_ADDRESS", "MQADMIN_CONTEXT"):
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("MQADMIN_SOCKET", broker.config.socket)
        yield broker
