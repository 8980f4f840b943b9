"""What a handler gets, and what it can answer."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Self

from mqadmin.v1.work_pb2 import WorkJob


@dataclass(kw_only=True, slots=True)
class Job:
    """One attempt at a message of a group. A test of a handler can create one itself."""

    id: str = ""
    """Identifies the message. It is the same in every attempt, and after the replay of a dead letter."""
    original_id: str = ""
    """Empty unless an operator has copied the job from a history. It is then the ID that the message had at first."""
    topic: str = ""
    payload: bytes = b""
    attempt: int = 1
    """1 plus the number of failed attempts that have counted against the group's delivery limit."""
    received_at: datetime = field(default_factory=lambda: datetime.now(UTC))
    client_id: str = ""
    """The client id of the publisher."""
    qos: int = 2
    properties: list[tuple[str, str]] = field(default_factory=list)
    """The user properties of MQTT 5, in their order. A name may occur more than once."""
    content_type: str = ""
    response_topic: str = ""
    correlation_data: bytes = b""
    cancelled: threading.Event = field(default_factory=threading.Event, repr=False, compare=False)
    """Set when the job has exceeded the ack timeout, or an operator has taken it back. The handler should then raise an exception."""
    extend: Callable[[], None] = field(default=lambda: None, repr=False, compare=False)
    """Starts the ack timeout again, without waiting for the broker. It raises `Error` if the job is cancelled."""

    def get_property(self, name: str) -> str | None:
        """Return the first value of a user property."""
        return next((value for each, value in self.properties if each == name), None)

    @classmethod
    def _decode(cls, job: WorkJob, extend: Callable[[], None]) -> Self:
        properties = job.properties
        return cls(
            id=job.id,
            original_id=job.original_id,
            topic=job.topic,
            payload=job.payload,
            attempt=job.attempt,
            received_at=datetime.fromtimestamp(job.received_at.seconds + job.received_at.nanos / 1e9, UTC),
            client_id=job.client_id,
            qos=job.qos,
            properties=[(each.name, each.value) for each in properties.user_properties],
            content_type=properties.content_type,
            response_topic=properties.response_topic,
            correlation_data=properties.correlation_data,
            extend=extend,
        )


class Reject(Exception):
    """Raise it for a job that can never succeed. The job becomes a dead letter at once, which shows the text."""


class RetryAfter(Exception):
    """Raise it to try the job again after `seconds`, instead of the retry delay of its group. The attempt counts as failed."""

    def __init__(self, seconds: float, reason: object = "") -> None:
        super().__init__(seconds, reason)
        self.seconds = min(max(0.0, float(seconds)), 365 * 24 * 3600)
        self.reason = reason

    def __str__(self) -> str:
        return str(self.reason) or f"the handler has asked for a retry after {self.seconds:g} s"


class Stop(Exception):
    """Raise it if the worker is at fault, and not the job. The job returns to its group without a failed attempt.

    The worker finishes its other jobs, and then raises this exception.
    """
