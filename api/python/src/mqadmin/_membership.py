"""Keeps a worker in its group, from one link to the next."""

import contextlib
import queue
import time
from collections.abc import Callable

import grpc

from mqadmin._attempts import Attempt, Attempts, log
from mqadmin._errors import Error
from mqadmin._link import Link
from mqadmin._nodes import Nodes
from mqadmin.v1.work_pb2 import TakeJobsRequest, TakeJobsResponse, WorkJob

_CONFIRM_SECONDS = 10


class Membership:
    """The state of a running worker. The link's thread brings the jobs, and the thread of `run` only opens and ends links."""

    def __init__(self, nodes: Nodes, first: TakeJobsRequest, start: Callable[[Attempt], None]) -> None:
        self._nodes, self._first = nodes, first
        self._wakeups = queue.SimpleQueue[None]()  # unlike a lock, it is safe in a signal handler
        self._is_stop_requested = False
        self._attempts = Attempts(first.window, start)  # its lock guards the remaining fields too
        self._failure: Exception | None = None
        self._reconnect_at = 0.0
        self._last_error = ""  # is not logged again
        self._partial: WorkJob | None = None  # a job whose payload is arriving in parts
        self._payload = bytearray()

    def request_stop(self) -> None:
        """Begin the end of `run`. Any thread and any signal handler may call it."""
        self._is_stop_requested = True
        self._wakeups.put(None)

    def run(self) -> Exception | None:
        """Work until a stop is requested or an error is final. Let the running handlers finish, and return that error."""
        attempts = self._attempts
        while True:
            with attempts.lock:
                if self._is_stop_requested:
                    self._stop(None)
                if attempts.is_stopping and not attempts.running:
                    link = attempts.link
                    break
                pause = self._reconnect()
            with contextlib.suppress(queue.Empty):
                self._wakeups.get(timeout=pause)
        if link:
            link.finish(_CONFIRM_SECONDS)
        return self._failure

    def _reconnect(self) -> float | None:
        """Open a link if one is due. Return the seconds until that is so, or None if only an event can change anything."""
        attempts = self._attempts
        if attempts.link or attempts.is_stopping or attempts.are_all_hanging():
            return None
        if (pause := self._reconnect_at - time.monotonic()) > 0:
            return pause
        attempts.link = Link(self._nodes, "TakeJobs", self._first, self)
        return None

    def _stop(self, failure: Exception | None) -> None:
        attempts = self._attempts
        if attempts.is_stopping:
            return
        attempts.is_stopping, self._failure = True, failure
        attempts.send(TakeJobsRequest(drain=True))
        if attempts.running:
            log.info("stopping after %d running jobs", len(attempts.running))

    def on_attempt_ended(self, attempt: Attempt, error: BaseException | None) -> None:
        """Take the end of a handler, from any thread."""
        attempts = self._attempts
        with attempts.lock:
            if self._is_stop_requested:  # first, or the result would make room for another job
                self._stop(None)
            if stop := attempts.end(attempt, error):
                self._stop(stop)
            if attempts.is_stopping or not attempts.link:
                self._wakeups.put(None)

    def on_response(self, response: TakeJobsResponse) -> None:
        """Implement Listener."""
        attempts = self._attempts
        with attempts.lock:
            if self._partial:
                self._add_part(self._partial, response.payload_part)
            elif response.HasField("job"):
                self._on_job(response.job)
            elif response.overdue_number:
                attempts.end_overdue(response.overdue_number)
            elif response.recall:
                attempts.return_waiting()
            elif response.client_id:
                self._nodes.record_join()
                self._nodes.reset_pause()
                self._last_error = ""
                log.info("joined the group %s as %s", self._first.name, response.client_id)

    def _on_job(self, job: WorkJob) -> None:
        if len(job.payload) < job.payload_size:
            self._partial, self._payload = job, bytearray(job.payload)
        else:
            self._attempts.add(job)

    def _add_part(self, job: WorkJob, part: bytes) -> None:
        self._payload += part
        if len(self._payload) >= job.payload_size:
            job.payload = self._payload.take_bytes()
            self._partial = None
            self._attempts.add(job)

    def on_link_ended(self, error: Error | None) -> None:
        """Implement Listener."""
        attempts = self._attempts
        with attempts.lock:
            self._partial = None
            attempts.drop_link(are_taken_back=error is not None and error.code == grpc.StatusCode.ABORTED)
            if not attempts.is_stopping:
                self._plan_reconnect(error or Error(grpc.StatusCode.UNAVAILABLE, "the call has ended without a reason"))
            elif error:
                log.warning("the broker did not confirm the last results, so their jobs may run again: %s", error)
        self._wakeups.put(None)

    def _plan_reconnect(self, error: Error) -> None:
        pause = self._nodes.record_failure(error)
        if pause is None:
            self._stop(error)
            return
        if error.message != self._last_error:
            log.warning("connecting again: %s", error)
        self._last_error, self._reconnect_at = error.message, time.monotonic() + pause
