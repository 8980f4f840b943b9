"""The jobs that a producer publishes."""

import math
from collections.abc import Buffer, Iterable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import KW_ONLY, dataclass
from typing import TypedDict

import grpc

from mqadmin._errors import Error, UnconfirmedError
from mqadmin.v1 import work_pb2

PART_BYTES = 256 << 10
"""Keeps a request far below the broker's limit."""

_MAX_DELAY_SECONDS = 365 * 24 * 3600  # is below the numbers that the broker reads as a Unix time
_MAX_JOB_BYTES = 255 << 20  # is a little below the limit of MQTT

type Properties = Mapping[str, str] | Sequence[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class NewJob:
    """A message for the groups whose filter matches its topic. Subscribers get it too, like any message of QoS 2."""

    topic: str
    payload: bytes | str = b""
    """A string is sent as UTF-8."""
    _: KW_ONLY
    key: str = ""
    """A declared group delivers only the first job with a key and topic within its key window, which is a day by default."""
    delay: float = 0
    """The seconds for which no worker gets the job. It is rounded up, and needs the broker's setting delayed_publish."""
    properties: Properties = ()
    """The user properties of MQTT 5."""
    content_type: str = ""
    response_topic: str = ""
    correlation_data: bytes = b""


class JobId(str):
    """The ID of a published job, or of the first one with its key."""

    is_repeat: bool = False
    """A job with the same key was stored before."""
    is_unchecked: bool = False
    """The broker cannot tell yet, for example because a node is silent. It deletes the job later if that is a repeat."""


def read_job_id(answer: work_pb2.JobAnswer) -> JobId:
    """Return the ID in the answer for a job that is stored."""
    job_id = JobId(answer.id)
    if answer.key_status:
        job_id.is_repeat, job_id.is_unchecked = answer.key_status == "repeat", answer.key_status == "unchecked"
    return job_id


class JobOptions(TypedDict, total=False):
    """The keyword arguments of NewJob."""

    key: str
    delay: float
    properties: Properties
    content_type: str
    response_topic: str
    correlation_data: bytes


@dataclass(slots=True)
class Entry:
    """A valid job of a batch. `head` lacks the payload."""

    batch: Batch
    index: int
    head: work_pb2.NewJob
    payload: bytes
    is_sent: bool = False
    cuts: int = 0  # the calls that a proxy has ended while this was the largest job without an answer

    def is_wanted(self) -> bool:
        """Report whether the job has no result yet."""
        return self.batch.results[self.index] == ""

    def answer(self, result: str | Error) -> None:
        """Keep the first result of the job."""
        batch = self.batch
        if self.is_wanted():
            batch.results[self.index] = result
            batch.left -= 1
            if batch.left == 0:
                batch.done.set_result(batch.results)

    def fail(self, error: Error) -> None:
        """End the job without an answer of the broker."""
        self.answer(UnconfirmedError.wrap(error) if self.is_sent else error)


class Batch:
    """The jobs of one call, and their results. The lock of the producer's session guards it."""

    def __init__(self, jobs: Iterable[NewJob]) -> None:
        self.entries: list[Entry] = []
        self.results: list[str | Error] = []  # "" until the job has a result
        for index, job in enumerate(jobs):
            try:
                self.entries.append(Entry(self, index, *_encode(job)))
                self.results.append("")
            except ValueError as error:
                self.results.append(Error(grpc.StatusCode.INVALID_ARGUMENT, str(error)))
        self.left = len(self.entries)
        self.done = Future[list[str | Error]]()
        self.done.set_running_or_notify_cancel()  # a caller that gives up must not cancel it
        if self.left == 0:
            self.done.set_result(self.results)


def _encode(job: NewJob) -> tuple[work_pb2.NewJob, bytes]:
    """Raise ValueError for a job that would end the call, and TypeError for a mistake in the program."""
    if not isinstance(job.payload, str | Buffer):
        raise TypeError(f"the payload of a job must be bytes or str, not {type(job.payload).__name__}; encode it, as with json.dumps")
    payload = job.payload.encode() if isinstance(job.payload, str) else bytes(memoryview(job.payload))
    if not job.delay <= _MAX_DELAY_SECONDS:
        raise ValueError("the delay of a job can be at most a year")
    head = work_pb2.NewJob(topic=job.topic, payload_size=len(payload), delay_seconds=math.ceil(max(job.delay, 0)))
    pairs = job.properties.items() if isinstance(job.properties, Mapping) else job.properties
    for name, value in [("job-key", job.key), *pairs] if job.key else pairs:
        if not (isinstance(name, str) and isinstance(value, str)):
            raise TypeError(f"the name and the value of the property {name!r} must both be str")
        head.properties.user_properties.add(name=name, value=value)
    for name in ("content_type", "response_topic", "correlation_data"):
        if getattr(job, name):
            setattr(head.properties, name, getattr(job, name))
    if head.ByteSize() > PART_BYTES:
        raise ValueError(f"the topic and the properties of a job can have at most {PART_BYTES} bytes")
    if head.ByteSize() + len(payload) > _MAX_JOB_BYTES:
        raise ValueError(f"a job can have at most {_MAX_JOB_BYTES} bytes")
    return head, payload
