"""The session in which a producer publishes each job once, from one link to the next."""

import logging
import secrets
import threading
import time

import grpc

from mqadmin._errors import Error, UnconfirmedError
from mqadmin._lanes import LANE_JOBS, Lanes
from mqadmin._link import Link
from mqadmin._new_job import PART_BYTES, Batch, Entry, read_job_id
from mqadmin._nodes import Nodes
from mqadmin.v1.work_pb2 import JobAnswer, ProduceJobsRequest, ProduceJobsResponse

log = logging.getLogger("mqadmin.producer")

_WINDOW, _MAX_SLOT = 4 * LANE_JOBS, 65535
# A job of at least this size fails if a proxy has ended so many calls while it was the largest one without an answer.
_MIN_SUSPECT_BYTES, _MAX_CUTS = 16 << 10, 3
_END_SECONDS = 10
_CODES = {code.value[0]: code for code in grpc.StatusCode}


class Session:
    """Any thread may call its methods, of which only `close` waits."""

    def __init__(self, nodes: Nodes, mountpoint: str) -> None:
        self._nodes = nodes
        self._first = ProduceJobsRequest(producer_secret=secrets.token_bytes(32), mountpoint=mountpoint)
        self._changed = threading.Condition()  # guards the remaining fields
        self._link: Link[ProduceJobsRequest, ProduceJobsResponse] | None = None
        self._is_open = False  # the broker has opened the session on that link
        self._is_closed = False
        self._reconnect: threading.Timer | None = None
        self._last_error = ""  # is not logged again
        self._clock_offset = 0  # the broker's time minus the local one, in nanoseconds
        self._lanes = Lanes()
        self._slots: dict[int, Entry | None] = {}  # in the order of sending; None from the answer until the broker frees the slot
        self._last_slot = self._last_number = 0
        self._request, self._request_size = ProduceJobsRequest(), 0  # is being filled

    def submit(self, batch: Batch) -> None:
        """Begin to publish a batch."""
        with self._changed:
            if self._is_closed:
                self.abandon(batch, _closed_error())
            elif batch.entries:
                self._lanes.add(batch)
                self._advance()

    def abandon(self, batch: Batch, error: Error) -> None:
        """Fail the jobs of a batch that have no result."""
        with self._changed:
            if batch.left:
                self._lanes.remove(batch)
                for entry in batch.entries:
                    entry.fail(error)
                self._changed.notify_all()

    def close(self, timeout: float | None) -> None:
        """Wait for the jobs whose callers still wait, and end the session."""
        with self._changed:
            self._is_closed = True
            try:
                self._changed.wait_for(lambda: not self._has_wanted_jobs(), timeout)
            finally:
                self._fail_jobs(_closed_error())
                if self._reconnect:
                    self._reconnect.cancel()
            link, seconds = self._link, _END_SECONDS if self._is_open else 0
        if link:
            link.finish(seconds if timeout is None else min(seconds, timeout))

    def _has_wanted_jobs(self) -> bool:
        return self._lanes.has_waiting() or any(entry and entry.is_wanted() for entry in self._slots.values())

    def _advance(self) -> None:
        """Send the jobs that have room, or open a link for them."""
        if not self._link and not self._reconnect and self._lanes:
            self._link = Link(self._nodes, "ProduceJobs", self._first, self)
        while self._is_open and len(self._slots) < _WINDOW and (entry := self._lanes.take_next()):
            self._last_slot = self._last_slot % _MAX_SLOT + 1
            while self._last_slot in self._slots:
                self._last_slot = self._last_slot % _MAX_SLOT + 1
            self._last_number += 1
            entry.head.slot, entry.head.number, entry.is_sent = self._last_slot, self._last_number, True
            entry.head.sent_at.FromNanoseconds(time.time_ns() + self._clock_offset)
            self._slots[self._last_slot] = entry
            self._add_job(entry)
        self._flush()

    def _add_job(self, entry: Entry) -> None:
        job = self._request.jobs.add()
        job.CopyFrom(entry.head)
        job.payload = entry.payload[:PART_BYTES]
        self._request_size += job.ByteSize()
        if self._request_size >= PART_BYTES:
            self._flush()
        for start in range(PART_BYTES, len(entry.payload), PART_BYTES):
            self._request.payload_part = entry.payload[start : start + PART_BYTES]
            self._flush()

    def _flush(self) -> None:
        if self._link and self._request.ListFields():
            self._link.send(self._request)
            self._request, self._request_size = ProduceJobsRequest(), 0

    def _answer(self, slot: int, result: str | Error) -> None:
        if entry := self._slots.get(slot):
            self._slots[slot] = None
            self._lanes.record_answer(entry)
            entry.answer(result)

    def on_response(self, response: ProduceJobsResponse) -> None:
        """Implement Listener."""
        with self._changed:
            if not self._is_open:
                self._resume(response)
            for answer in response.answers:
                self._nodes.reset_pause()
                self._answer(answer.slot, self._read_answer(answer))
                self._request.released_slots.append(answer.slot)
            for slot in response.freed_slots:
                self._slots.pop(slot, None)
            self._advance()
            self._changed.notify_all()

    def _read_answer(self, answer: JobAnswer) -> str | Error:
        """Allow for the refusals that the broker gives before it looks for an earlier attempt."""
        if not answer.code:
            return read_job_id(answer)
        error, entry = Error(_CODES.get(answer.code, grpc.StatusCode.UNKNOWN), answer.error), self._slots.get(answer.slot)
        is_early = error.code in (grpc.StatusCode.INVALID_ARGUMENT, grpc.StatusCode.PERMISSION_DENIED)
        return UnconfirmedError.wrap(error) if is_early and entry and entry.head.repeat else error

    def _resume(self, first: ProduceJobsResponse) -> None:
        """Continue the open exchanges on a new link, in their order."""
        self._nodes.record_join()
        self._is_open, self._last_error = True, ""
        self._clock_offset = first.now.ToNanoseconds() - time.time_ns()
        log.info("the producer is connected as %s", first.client_id)
        lost = UnconfirmedError.wrap(Error(grpc.StatusCode.UNAVAILABLE, "the broker no longer has the producer's session"))
        for slot, entry in self._slots.items():
            if entry and entry.is_wanted() and first.resumed:
                entry.head.repeat = True
                self._add_job(entry)
            else:  # without the session, a repeat could store the job twice
                self._answer(slot, lost)
                self._request.released_slots.append(slot)

    def on_link_ended(self, error: Error | None) -> None:
        """Implement Listener."""
        error = error or Error(grpc.StatusCode.UNAVAILABLE, "the call has ended without a reason")
        with self._changed:
            is_cut_by_proxy = not error.reason and error.code in (grpc.StatusCode.INTERNAL, grpc.StatusCode.UNKNOWN)
            if self._is_open and is_cut_by_proxy:
                self._blame_largest_job(error)
            self._link, self._is_open = None, False
            pause = self._nodes.record_failure(error)
            if pause is None:
                self._fail_jobs(error)
            elif self._lanes or not self._is_closed:
                if error.message != self._last_error:
                    log.warning("the producer has lost its node: %s", error)
                self._last_error = error.message
                self._reconnect = threading.Timer(pause, self._end_pause)
                self._reconnect.daemon = True
                self._reconnect.start()
            self._changed.notify_all()

    def _end_pause(self) -> None:
        with self._changed:
            self._reconnect = None
            self._advance()

    def _blame_largest_job(self, cut: Error) -> None:
        """Keep a job that never passes a proxy from blocking the others."""
        suspect = max(filter(None, self._slots.values()), key=lambda entry: len(entry.payload), default=None)
        if not suspect or len(suspect.payload) < _MIN_SUSPECT_BYTES:
            return
        suspect.cuts += 1
        if suspect.cuts >= _MAX_CUTS:
            text = (
                f"a proxy has ended {_MAX_CUTS} calls at this job of {len(suspect.payload)} bytes, "
                f"probably because of a limit such as client_max_body_size in nginx: {cut}"
            )
            self._answer(suspect.head.slot, UnconfirmedError.wrap(Error(cut.code, text)))

    def _fail_jobs(self, error: Error) -> None:
        """End all batches. The slots of their jobs are released on the next link."""
        for slot in self._slots:
            self._answer(slot, UnconfirmedError.wrap(error))
        for entry in self._lanes.take_waiting():
            entry.fail(error)


def _closed_error() -> Error:
    return Error(grpc.StatusCode.CANCELLED, "the producer is closed")
