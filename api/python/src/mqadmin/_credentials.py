"""The certificates and the tokens of a connection."""

import contextlib
import re
import socket
import ssl
import urllib.error
from collections.abc import Callable
from pathlib import Path

import grpc

from mqadmin._config import Config
from mqadmin._errors import Error

RENEWABLE = "mqadmin-renewable"
"""Marks a caller whose token can change, and the error that tells such a caller to wait for its next token."""

_OUTAGES = ConnectionError, TimeoutError, socket.gaierror, urllib.error.URLError


class Credentials:
    """Checks the credentials of a Config with an address, and provides them for each connection and call."""

    def __init__(self, config: Config) -> None:
        if bool(config.cert) != bool(config.key):
            raise ValueError("a client certificate and its key must be used together")
        if not (config.cert or config.token or config.token_file):
            raise ValueError("an address requires a client certificate or an API key")
        self._config = config
        self._token = config.token or (_follow_file(Path(config.token_file)) if config.token_file else "")
        self.load_tls()

    def load_tls(self) -> grpc.ChannelCredentials:
        """Read the files again, because they may have been renewed."""
        cacert = self._config.cacert or ssl.get_default_verify_paths().cafile  # gRPC would use a list of its own
        files = [Path(name).read_bytes() if name else None for name in (cacert, self._config.key, self._config.cert)]
        return grpc.ssl_channel_credentials(*files)

    def list_headers(self) -> list[tuple[str, str]]:
        """Return the headers with the current token."""
        if isinstance(self._token, str):
            return [("authorization", f"Bearer {self._token}")] if self._token else []
        try:
            return [("authorization", f"Bearer {self._token()}"), (RENEWABLE, "true")]
        except Exception as error:
            is_outage = isinstance(error, _OUTAGES) and not isinstance(error, urllib.error.HTTPError)
            code = grpc.StatusCode.UNAVAILABLE if is_outage else grpc.StatusCode.UNAUTHENTICATED
            raise Error(code, f"getting a token: {error}") from error


def _follow_file(path: Path) -> Callable[[], str]:
    """Follow a file that another program replaces. The last token stays while the file is being written, or if it was a pipe."""
    last = _read_token(path)

    def read() -> str:
        nonlocal last
        with contextlib.suppress(OSError, ValueError):
            if path.is_file():
                last = _read_token(path)
        return last

    return read


def _read_token(path: Path) -> str:
    token = path.read_text("utf-8-sig", "replace").strip()
    if not re.fullmatch(r"[!-~]+", token):
        raise ValueError(f"{path} must contain exactly one API key")
    return token
