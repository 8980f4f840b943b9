"""The helpers of the tests. They need the programs broker, mqadmin and scenario in PATH, and openssl."""

import contextlib
import json
import queue
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import mqadmin
from mqadmin.testing import Broker
from mqadmin.v1 import api_key_pb2, api_key_pb2_grpc, group_pb2, group_pb2_grpc

PATIENCE = 60  # only ends a test that hangs
COMMANDS = {
    "go": ["scenario"],
    "plain": [sys.executable, str(Path(__file__).with_name("driver.py")), "plain"],
    "async": [sys.executable, str(Path(__file__).with_name("driver.py")), "async"],
}


def await_equal[T](read: Callable[[], T], want: T) -> None:
    deadline = time.monotonic() + PATIENCE
    while (got := read()) != want and time.monotonic() < deadline:
        time.sleep(0.02)
    assert got == want


def find_free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return f"127.0.0.1:{server.getsockname()[1]}"


class Site:
    """A broker with an admin listener, whose certificate is only for the name broker.test."""

    def __init__(self, broker: Broker, address: str, cacert: Path) -> None:
        self.broker, self.address, self.cacert = broker, address, cacert
        self.channel = mqadmin.connect(broker.config)
        self.groups = group_pb2_grpc.GroupServiceStub(self.channel)
        self.keys = api_key_pb2_grpc.ApiKeyServiceStub(self.channel)

    def create_key(self, **fields: object) -> api_key_pb2.CreateApiKeyResponse:
        return self.keys.CreateApiKey(api_key_pb2.CreateApiKeyRequest(**fields))

    def describe_tls(self, token_file: Path, address: str = "") -> dict[str, str]:
        return {"address": address or self.address, "cacert": str(self.cacert), "server_name": "broker.test", "token_file": str(token_file)}


class Group:
    """A group whose topic is its name, and that retries at once."""

    def __init__(self, site: Site, **settings: object) -> None:
        self.site, self.name = site, uuid.uuid4().hex
        site.broker.add_group(self.name, self.name, **{"retry_delay": {}} | settings)

    def publish(self, *payloads: str) -> list[str]:
        with mqadmin.Producer(self.site.broker.config) as producer:
            return producer.publish_batch(mqadmin.NewJob(self.name, payload) for payload in payloads)

    def inspect(self) -> group_pb2.InspectGroupResponse:
        return self.site.groups.InspectGroup(group_pb2.InspectGroupRequest(name=self.name))

    def read_figures(self) -> dict[str, int]:
        group = self.inspect().group
        return {name: n for name in ("members", "waiting", "retrying", "in_flight", "completed", "dead") if (n := getattr(group, name))}

    def await_figures(self, **want: int) -> None:
        await_equal(self.read_figures, want)

    def await_other_member(self, former: str) -> None:
        await_equal(lambda: [member.client_id != former for member in self.inspect().members], [True])

    def list_dead_letters(self) -> list[group_pb2.GroupJob]:
        return list(self.site.groups.ShowDeadLetters(group_pb2.ShowDeadLettersRequest(name=self.name)).dead_letters)


class Driver:
    """A process of driver.py or of its twin in Go."""

    def __init__(self, language: str, options: dict[str, object]) -> None:
        self.process = subprocess.Popen([*COMMANDS[language], json.dumps(options)], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._lines = queue.SimpleQueue()
        self._reader = threading.Thread(target=lambda: [self._lines.put(json.loads(line)) for line in self.process.stdout])
        self._reader.start()

    def read(self) -> Any:  # noqa: ANN401 - any JSON
        return self._lines.get(timeout=PATIENCE)

    def write(self, text: str) -> None:
        self.process.stdin.write(text.encode())
        self.process.stdin.flush()

    def send_batch(self, *jobs: dict[str, object], timeout: float = PATIENCE) -> None:
        self.write(json.dumps({"jobs": jobs, "timeout": timeout}) + "\n")

    def await_exit(self, code: int = 0) -> list[Any]:
        """Return the lines that have not been read."""
        assert self.process.wait(PATIENCE) == code
        self._reader.join()
        return [self._lines.get() for _ in range(self._lines.qsize())]

    def stop(self) -> list[Any]:
        self.process.terminate()
        return self.await_exit()

    def kill(self) -> None:
        with self.process:
            self.process.kill()
            self._reader.join()


class Relay:
    """Passes TCP connections on. It can break them, and hold their answers back."""

    def __init__(self, target: str) -> None:
        host, port = target.split(":")
        self._target, self._server, self._sockets = (host, int(port)), socket.create_server(("127.0.0.1", 0)), []
        self.address = f"127.0.0.1:{self._server.getsockname()[1]}"
        self.passes_answers = threading.Event()
        self.passes_answers.set()
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self._server.accept()[0]
                broker = socket.create_connection(self._target)
                self._sockets += [client, broker]
                threading.Thread(target=self._copy, args=(client, broker, lambda: None), daemon=True).start()
                threading.Thread(target=self._copy, args=(broker, client, self.passes_answers.wait), daemon=True).start()

    @staticmethod
    def _copy(source: socket.socket, target: socket.socket, wait: Callable[[], object]) -> None:
        with source, contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                wait()
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        sockets, self._sockets = self._sockets, []
        for each in sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
        self.passes_answers.set()

    def close(self) -> None:
        with self._server, contextlib.suppress(OSError):
            self._server.shutdown(socket.SHUT_RDWR)
        self.cut()


@contextlib.contextmanager
def run_in_thread(worker: mqadmin.Worker) -> Iterator[None]:
    thread = threading.Thread(target=worker.run)
    thread.start()
    try:
        yield
    finally:
        worker.stop()
        thread.join()
