"""Runs the programs of the manual. internal/test/workers takes its worker through faults."""

import contextlib
import os
import re
import socket
import subprocess
import sys
from pathlib import Path

from lab import PATIENCE, Site, await_equal

import mqadmin
from mqadmin.testing import run_broker
from mqadmin.v1.cluster_pb2 import ShowClusterRequest
from mqadmin.v1.cluster_pb2_grpc import ClusterServiceStub

GUIDES = Path(__file__).parents[3] / "docs/guides"


def read_program(page: str, heading: str) -> str:
    return re.search(rf"^## {heading}\n.*?^```python\n(.*?)^```", (GUIDES / page).read_text(), re.DOTALL | re.MULTILINE)[1]


def test_worker_does_the_jobs_of_the_producer(site: Site, tmp_path: Path) -> None:
    def adapt(heading: str) -> list[str]:
        program = read_program("workers.md", heading).replace("192.168.100.123:8889,192.168.100.124:8889", site.address)
        assert "192.168." not in program
        return [sys.executable, "-c", program.replace('"cluster/ca.crt"', f'"{site.cacert}", server_name="broker.test"')]

    site.broker.add_group("billing", "jobs/#")
    (tmp_path / "billing.key").write_text(site.create_key(key_role="worker", groups=["billing"], topics=["jobs/#"]).secret)
    (tmp_path / "out").mkdir()
    ids = subprocess.check_output(adapt("A producer in Python"), cwd=tmp_path, text=True, timeout=PATIENCE).split()
    with subprocess.Popen(adapt("A worker in Python"), cwd=tmp_path) as worker:
        try:
            await_equal(lambda: sorted(os.listdir(tmp_path / "out")), sorted(ids))
        finally:
            worker.terminate()
    assert worker.returncode == 0
    assert [(tmp_path / "out" / each).read_text() for each in ids] == ["4711\n", "0\n", "1\n", "2\n"]


def test_fixture_starts_a_broker(tmp_path: Path) -> None:
    (tmp_path / "test_jobs.py").write_text(read_program("workers.md", "Testing your program"))
    subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, check=True, timeout=PATIENCE)


def test_script_joins_disconnects_and_reads_a_metric() -> None:
    with contextlib.ExitStack() as stack:
        first, second = (
            stack.enter_context(run_broker({"nodename": f"{name}@127.0.0.1", "distributed_cookie": "c" * 32})) for name in "ab"
        )
        with mqadmin.connect(first.config) as channel:
            [node] = ClusterServiceStub(channel).ShowCluster(ShowClusterRequest()).members
        host, port = first.mqtt.split(":")
        oven = stack.enter_context(socket.create_connection((host, int(port)), PATIENCE))
        oven.sendall(b"\x10\x10\x00\x04MQTT\x04\x02\x00\x00\x00\x04oven")
        assert oven.recv(4) == b"\x20\x02\x00\x00"

        script = [sys.executable, "-c", read_program("scripting.md", "The Python package"), "a@" + node.address, "oven"]
        environment = os.environ | {"MQADMIN_SOCKET": second.config.socket, "MQADMIN_ADDRESS": "", "MQADMIN_CONTEXT": ""}
        output = subprocess.check_output(script, env=environment, text=True, timeout=PATIENCE)
        assert output.splitlines() == ["members: a@127.0.0.1 b@127.0.0.1", "disconnected: True", "connects: 1 on 2 nodes"]
        assert oven.recv(1) == b""

        output = subprocess.check_output(script, env=environment, text=True, timeout=PATIENCE)
        assert output.splitlines() == ["already a member", "disconnected: False", "connects: 1 on 2 nodes"]
