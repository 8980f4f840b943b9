"""Chooses the node for each call of a worker or a producer."""

import random

import grpc

from mqadmin._client import Dialer
from mqadmin._config import Config
from mqadmin._credentials import RENEWABLE
from mqadmin._errors import Error

_FIRST_PAUSE, _LONGEST_PAUSE = 0.1, 2.0
_LASTING_CODES = {
    grpc.StatusCode.UNAUTHENTICATED,
    grpc.StatusCode.PERMISSION_DENIED,
    grpc.StatusCode.NOT_FOUND,
    grpc.StatusCode.INVALID_ARGUMENT,
}


class Nodes:
    """Moves to the next address after a failure. gRPC alone would stay with a node that accepts connections but no workers."""

    def __init__(self, config: Config | None) -> None:
        self.dialer = Dialer(config)
        self._turn = 0
        self._has_joined = False  # a node has accepted a call
        self._is_joined = False  # it has accepted the current one
        self._refusals = 0  # the lasting errors since then
        self._pause = 0.0

    @property
    def target(self) -> str:
        """The address or the socket for the next call."""
        return self.dialer.targets[self._turn % len(self.dialer.targets)]

    def record_join(self) -> None:
        """Note that a node has accepted the call."""
        self._has_joined = self._is_joined = True
        self._refusals = 0

    def reset_pause(self) -> None:
        """Note that the call works, so that the next pause is short."""
        self._pause = 0.0

    def record_failure(self, error: Error) -> float | None:
        """Return the seconds until the next call, or None if that is useless. Each address gets a try."""
        may_have_new_token = self._is_joined and error.code == grpc.StatusCode.UNAUTHENTICATED
        self._is_joined = False
        if self._is_lasting(error) and not may_have_new_token:
            self._refusals += 1
        if error.code != grpc.StatusCode.ABORTED:  # otherwise an operator or the ack timeout has ended the membership
            self._turn += 1
        if self._refusals >= len(self.dialer.targets):
            self._refusals = 0
            return None
        self._pause = min(max(2 * self._pause, _FIRST_PAUSE), _LONGEST_PAUSE)
        return self._pause * random.uniform(0.75, 1.25)

    def _is_lasting(self, error: Error) -> bool:
        if not self._has_joined:  # at the start, most errors are mistakes in the Config
            return error.reason not in {"NOT_READY", "PROVIDER_UNAVAILABLE"}
        return error.code in _LASTING_CODES and RENEWABLE not in error.metadata
