"""Finds a broker as the command mqadmin does."""

import os
import sys
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

import yaml

_INSTALLED_CONFIG = "/etc/mqadmin/broker.conf"
_INSTALLED_SOCKET = "/var/run/mqadmin/admin.sock" if sys.platform == "darwin" else "/run/mqadmin/admin.sock"
_LOCAL_SOCKET = "data/run/admin.sock"
_CONTEXT_KEYS = {"socket", "address", "cacert", "cert", "key", "token-file", "server-name"}


@dataclass(frozen=True, kw_only=True)
class Config:
    """How to reach a broker. Set either `socket`, or `address` with a client certificate or an API key."""

    socket: str = ""
    """The path of the admin socket."""
    address: str = ""
    """The host:port of an admin listener, or a comma-separated list of them."""
    cacert: str = ""
    """A PEM file with the CA of the broker's certificate. The default is the system's CAs."""
    cert: str = ""
    key: str = ""
    """`cert` and `key` are the PEM files of a client certificate."""
    token_file: str = ""
    """A file with an API key, or a token of the identity provider. It is read again for each call."""
    token: str | Callable[[], str] = field(default="", repr=False)
    """Such a key or token, which overrides `token_file`. A function is called about once a second, so it should keep its token until
    that has to be renewed. A ConnectionError or a TimeoutError lets a worker or a producer wait."""
    server_name: str = ""
    """The name to expect in the broker's certificate, and the site to ask a proxy for."""


def load_config(context: str = "") -> Config:
    """Return the settings that the command mqadmin would use, from its saved contexts and its environment variables.

    A login of `mqadmin login` does not apply.
    """
    address, socket = os.getenv("MQADMIN_ADDRESS", ""), os.getenv("MQADMIN_SOCKET", "")
    name = context or os.getenv("MQADMIN_CONTEXT", "")
    is_elsewhere = bool(address or socket) and not context
    config = Config() if is_elsewhere and not name else _read_context(name)
    if is_elsewhere or not (config.address or config.socket):
        config = replace(config, address=address, socket=socket)
    if not config.address:
        return Config(socket=config.socket or _find_socket())
    token, token_file = os.getenv("MQADMIN_TOKEN", ""), os.getenv("MQADMIN_TOKEN_FILE", "")
    if token or token_file:
        config = replace(config, token=token, token_file=token_file)
    return replace(config, socket="")


def _read_context(name: str) -> Config:
    """Read the current context if the name is empty."""
    path = Path(os.getenv("XDG_CONFIG_HOME") or os.path.expanduser("~/.config"), "mqadmin", "config.yaml")
    try:
        if path.stat().st_mode & 0o022 and os.name == "posix":  # they could redirect the credentials to their own server
            raise PermissionError(f"{path} is writable by other users; to fix that, run: chmod 600 {path}")
        saved = yaml.load(path.read_bytes(), yaml.BaseLoader) or {}  # this loader returns only strings, lists and dicts
    except FileNotFoundError:
        saved = {}
    name = name or saved.get("current", "")
    if not name:
        return Config()
    settings = (saved.get("contexts") or {}).get(name)
    if settings is None:
        raise ValueError(f"there is no context {name!r} in {path}; to list the contexts, run: mqadmin context list")
    if unknown := set(settings) - _CONTEXT_KEYS:
        raise ValueError(f"the context {name!r} in {path} has the unknown setting {min(unknown)!r}")
    return Config(**{key.replace("-", "_"): value for key, value in settings.items()})


def _find_socket() -> str:
    """Prefer a broker in this directory only if none is installed. Its socket must not belong to a user who could read the calls."""
    if os.path.exists(_INSTALLED_CONFIG) or not os.path.exists(_LOCAL_SOCKET):
        return _INSTALLED_SOCKET
    is_own = os.name == "posix" and os.stat(_LOCAL_SOCKET).st_uid in (0, os.getuid())
    return os.path.abspath(_LOCAL_SOCKET) if is_own else _INSTALLED_SOCKET
