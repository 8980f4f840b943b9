"""Opens channels to the admin API."""

import functools
import os
import urllib.parse
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import grpc
from google.protobuf import descriptor_pool

from mqadmin._config import Config, load_config
from mqadmin._credentials import Credentials
from mqadmin._errors import Error
from mqadmin.v1.identity_pb2 import ShowIdentityRequest
from mqadmin.v1.identity_pb2_grpc import IdentityServiceStub

_CONNECT_SECONDS = 5
_OPTIONS: list[tuple[str, Any]] = [
    ("grpc.max_receive_message_length", 512 << 20),
    # A node that is silent for 20 s has failed. The broker closes a connection whose pings arrive less than 10 s apart.
    ("grpc.keepalive_time_ms", 12_000),
    ("grpc.keepalive_timeout_ms", 8_000),
    ("grpc.http2.ping_timeout_ms", 8_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.min_reconnect_backoff_ms", _CONNECT_SECONDS * 1000),  # despite its name, it limits the time to connect
    ("grpc.max_reconnect_backoff_ms", _CONNECT_SECONDS * 1000),
    ("grpc.use_local_subchannel_pool", 1),  # a new channel must not inherit a dead connection
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
]


def connect(config: Config | None = None, *, node: str = "") -> grpc.Channel:
    """Return a channel for the stubs in `mqadmin.v1`, to the first address that answers. The caller has to close it.

    Without `config`, the settings are those of `load_config()`. With `node`, the broker forwards each call to the node of that name.
    The channel stays with its address, and does not repeat a call that has failed.
    """
    dialer, failures = Dialer(config), []
    for target in dialer.targets:
        channel = dialer.open_channel(target)
        try:
            IdentityServiceStub(channel).ShowIdentity(ShowIdentityRequest(), timeout=2 * _CONNECT_SECONDS)
        except grpc.RpcError as failure:
            channel.close()
            error = Error.from_rpc(failure)
            if error.code not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
                raise error from None
            failures.append(f"{target}: {error}")
        except BaseException:
            channel.close()
            raise
        else:
            return grpc.intercept_channel(channel, _Interceptor(lambda: [("mqadmin-node", node)])) if node else channel
    raise Error(grpc.StatusCode.UNAVAILABLE, "cannot reach a broker at " + "; or at ".join(failures))


class Dialer:
    """Checks a Config once, and opens channels to its targets, which are its addresses or its socket."""

    def __init__(self, config: Config | None) -> None:
        self._config = config = config or load_config()
        if bool(config.socket) == bool(config.address):
            raise ValueError("exactly one of a socket and an address is required")
        self.targets = [config.socket] if config.socket else [_check_address(a.strip()) for a in config.address.split(",")]
        self._credentials = None if config.socket else Credentials(config)

    def list_headers(self) -> list[tuple[str, str]]:
        """Return the headers that identify the caller at present."""
        return self._credentials.list_headers() if self._credentials else []

    def open_channel(self, target: str) -> grpc.Channel:
        """Return a channel that connects with its first call."""
        if self._credentials is None:
            path = urllib.parse.quote(os.path.abspath(target))
            channel = grpc.insecure_channel(f"unix://{path}", [*_OPTIONS, ("grpc.default_authority", "localhost")])
        else:
            name = self._config.server_name
            names = [("grpc.ssl_target_name_override", name), ("grpc.default_authority", name)] if name else []
            channel = grpc.secure_channel(f"dns:///{target}", self._credentials.load_tls(), _OPTIONS + names)
        return grpc.intercept_channel(channel, _Interceptor(self.list_headers))


def _check_address(address: str) -> str:
    host, _, port = address.rpartition(":")
    if not host or not port.isdecimal():
        raise ValueError(f"address {address!r} is not host:port")
    return address


class _CallDetails(SimpleNamespace, grpc.ClientCallDetails):
    pass


class _Interceptor(
    grpc.UnaryUnaryClientInterceptor,
    grpc.UnaryStreamClientInterceptor,
    grpc.StreamUnaryClientInterceptor,
    grpc.StreamStreamClientInterceptor,
):
    """Adds headers to each call, and guards those that change something."""

    def __init__(self, list_headers: Callable[[], list[tuple[str, str]]]) -> None:
        self._list_headers = list_headers

    def _intercept[Request, Call](
        self, proceed: Callable[[grpc.ClientCallDetails, Request], Call], details: grpc.ClientCallDetails, request: Request
    ) -> Call:
        metadata = (*(details.metadata or ()), *self._list_headers())
        kept = {name: getattr(details, name) for name in ("timeout", "credentials", "wait_for_ready", "compression")}
        return proceed(_CallDetails(method=guard_method(details.method), metadata=metadata, **kept), request)

    intercept_unary_unary = intercept_unary_stream = intercept_stream_unary = intercept_stream_stream = _intercept  # type: ignore[assignment]


@functools.cache
def guard_method(method: str) -> str:
    """Send a change under a name that only brokers serve which refuse unknown fields. An older one could ignore `dry_run`."""
    if not method.startswith("/mqadmin.v1."):
        return method
    fields = descriptor_pool.Default().FindMethodByName(method[1:].replace("/", ".")).input_type.fields_by_name
    return f"/r6.{method[1:]}" if "dry_run" in fields or "validate_only" in fields else method
