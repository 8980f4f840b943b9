"""One streaming call of a worker or a producer, with its heartbeats."""

import contextlib
import queue
import threading
from collections.abc import Callable, Iterator
from typing import Protocol

import grpc
from google.protobuf.message import Message

from mqadmin._errors import Error
from mqadmin._nodes import Nodes
from mqadmin.v1.identity_pb2 import ShowIdentityRequest
from mqadmin.v1.identity_pb2_grpc import IdentityServiceStub
from mqadmin.v1.work_pb2_grpc import WorkServiceStub

# The link counts ticks instead of time, which spares a process that was suspended.
TICK_SECONDS = 1.0
_HEARTBEAT_TICKS, _SILENT_TICKS = 15, 50
_ANNOUNCE_SECONDS = 20


class Listener[Response](Protocol):
    """The owner of a link. The link's thread calls these methods."""

    def on_response(self, response: Response) -> None:
        """Take the next response."""

    def on_link_ended(self, error: Error | None) -> None:
        """Take the end of the call. `error` is None if the broker has ended it normally."""


class Link[Request: Message, Response]:
    """Connects in the background. Only `finish` waits for the network."""

    def __init__(self, nodes: Nodes, method: str, first: Request, listener: Listener[Response]) -> None:
        self._dialer, self._target = nodes.dialer, nodes.target
        self._method, self._listener = method, listener
        self._heartbeat = type(first)()
        self._requests = queue.SimpleQueue[Request | None]()
        self._requests.put(first)
        self._silence = 0  # in ticks
        self._ended = threading.Event()
        self._lock = threading.Lock()  # guards the next two fields
        self._channel: grpc.Channel | None = None
        self._cause: Error | None = None
        self._thread = threading.Thread(target=self._run, name="mqadmin-link", daemon=True)
        self._thread.start()

    def send(self, request: Request) -> None:
        """Queue a request. The end of the link reports any failure."""
        self._requests.put(request)

    def finish(self, timeout: float | None) -> None:
        """Close the caller's side of the call, and wait until the broker has ended it, or end it after `timeout` seconds."""
        self._requests.put(None)
        try:
            self._thread.join(timeout)
        finally:
            self._cancel(Error(grpc.StatusCode.DEADLINE_EXCEEDED, "the broker has not answered in time"))

    def _cancel(self, cause: Error) -> None:
        with self._lock:
            self._cause = self._cause or cause
            if self._channel:
                self._channel.close()

    def _run(self) -> None:
        error = None
        try:
            self._receive()
        except grpc.RpcError as failure:
            error = self._cause or Error.from_rpc(failure)
        except Error as failure:
            error = failure
        except Exception as failure:  # such as a certificate that cannot be read; the owner must learn of every end
            error = self._cause or Error(grpc.StatusCode.FAILED_PRECONDITION, f"calling {self._target}: {failure!r}")
        self._ended.set()
        self._cancel(Error(grpc.StatusCode.CANCELLED, "the call has ended"))
        self._requests.put(None)  # only now, because the broker would take it for an orderly end
        self._listener.on_link_ended(error)

    def _receive(self) -> None:
        with self._lock:
            if self._cause:
                raise self._cause
            channel = self._channel = self._dialer.open_channel(self._target)
        start: Callable[..., Iterator[Response]] = getattr(WorkServiceStub(channel), self._method)
        headers = self._dialer.list_headers()
        responses = start(self._list_requests(), metadata=[("mqadmin-heartbeat", f"{_HEARTBEAT_TICKS}s")])
        # These threads end with the link. A slow provider of tokens must not delay the heartbeats.
        threading.Thread(target=self._watch, name="mqadmin-heartbeats", daemon=True).start()
        if headers:
            threading.Thread(target=self._announce_tokens, args=(channel, headers), name="mqadmin-tokens", daemon=True).start()
        for response in responses:
            self._silence = 0
            self._listener.on_response(response)

    def _list_requests(self) -> Iterator[Request]:
        while (request := self._requests.get()) is not None:
            yield request
            if getattr(request, "payload_part", b""):  # on a slow line, the heartbeats wait behind a large job
                self._silence = 0

    def _watch(self) -> None:
        """End a call whose node is silent. The pings of gRPC do not notice that behind a proxy, which answers them itself."""
        ticks = 0
        while not self._ended.wait(TICK_SECONDS):
            ticks += 1
            self._silence += 1
            if self._silence >= _SILENT_TICKS:
                self._cancel(Error(grpc.StatusCode.UNAVAILABLE, "the node has not answered three heartbeats"))
            elif ticks % _HEARTBEAT_TICKS == 0:
                self.send(self._heartbeat)

    def _announce_tokens(self, channel: grpc.Channel, announced: list[tuple[str, str]]) -> None:
        """Make a call with each new token. A stream cannot send one after its start, so the broker would end it with the first."""
        while not self._ended.wait(TICK_SECONDS):
            with contextlib.suppress(Error, grpc.RpcError, ValueError):  # the next tick tries again; ValueError is a closed channel
                if (headers := self._dialer.list_headers()) != announced:
                    IdentityServiceStub(channel).ShowIdentity(ShowIdentityRequest(), timeout=_ANNOUNCE_SECONDS)
                    announced = headers
