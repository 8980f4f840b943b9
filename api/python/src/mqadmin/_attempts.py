"""The jobs that a worker holds, from their arrival to their result."""

import logging
import threading
from collections import OrderedDict, deque
from collections.abc import Callable
from dataclasses import dataclass, field

import grpc

from mqadmin._errors import Error
from mqadmin._job import Job, Reject, RetryAfter, Stop
from mqadmin._link import Link
from mqadmin.v1.work_pb2 import TakeJobsRequest, TakeJobsResponse, WorkJob, WorkResult

log = logging.getLogger("mqadmin.worker")

type WorkLink = Link[TakeJobsRequest, TakeJobsResponse]

_OVERDUE = "the job was not acknowledged within the ack timeout"
_TAKEN_BACK = "the broker has taken it back"
_LATE = "the handler succeeded after the ack timeout"
_MAX_ERROR_BYTES = 4096
_MAX_RECENT = 1 << 14  # covers the results that can be lost with a link, or with the memory of a node


@dataclass(slots=True)
class Attempt:
    """One call of the handler. `link` and `number` say where its result belongs, and change if the job arrives again."""

    id: str
    link: WorkLink
    number: int
    job: Job = field(init=False)
    cause: str = ""  # why it is cancelled
    interrupt: Callable[[], object] = lambda: None


class Attempts:
    """Begins jobs in the order of their arrival, from which the broker concludes when their ack timeouts begin.

    The callers of its methods hold `lock`.
    """

    def __init__(self, concurrency: int, start: Callable[[Attempt], None]) -> None:
        self.lock = threading.Lock()
        self.link: WorkLink | None = None
        self.is_stopping = False
        self.running: dict[str, Attempt] = {}
        self._concurrency, self._start = concurrency, start
        self._waiting = deque[WorkJob]()
        self._repeats: list[WorkJob] = []  # were passed over, because another attempt at the same job was running
        self._recent = OrderedDict[str, bool]()  # the IDs of the latest successes, and whether they were late

    def are_all_hanging(self) -> bool:
        """Report whether a new job could not begin, and would only use up its attempts."""
        return sum(bool(attempt.cause) for attempt in self.running.values()) == self._concurrency

    def add(self, job: WorkJob) -> None:
        """Take a job of the current link."""
        if not self._reuse(job):
            self._waiting.append(job)
            self._begin_waiting()

    def drop_link(self, are_taken_back: bool) -> None:
        """Forget the jobs that have not begun, because they return to the group."""
        self.link = None
        self._waiting.clear()
        self._repeats.clear()
        for attempt in self.running.values() if are_taken_back else ():
            _cancel(attempt, _TAKEN_BACK)

    def return_waiting(self) -> None:
        """Give back the jobs that have not begun."""
        self.send(TakeJobsRequest(returned_numbers=[job.number for job in self._waiting]))
        self._waiting.clear()

    def end_overdue(self, number: int) -> None:
        """End one job, unless its result is already on its way."""
        for attempt in self.running.values():
            if attempt.link is self.link and attempt.number == number:
                _cancel(attempt, _OVERDUE)
                return
        for jobs in (self._waiting, self._repeats):
            for job in [job for job in jobs if job.number == number]:
                jobs.remove(job)
                self.send(TakeJobsRequest(result=WorkResult(number=number, error=_OVERDUE)))
                for attempt in self.running.values():
                    if attempt.link is not self.link:  # it has kept the job from beginning, so it has been running for even longer
                        _cancel(attempt, _OVERDUE)

    def end(self, attempt: Attempt, error: BaseException | None) -> Stop | None:
        """Report the end of a handler. Return its error if that stops the worker."""
        del self.running[attempt.id]
        if isinstance(error, Stop) and not attempt.cause:  # the job has no result, and returns when the worker leaves
            return error
        result = _describe_result(attempt, error)
        is_current = attempt.link is self.link
        if not result.error or (result.succeeded_late and not is_current):
            self._recent[attempt.id] = result.succeeded_late
            if len(self._recent) > _MAX_RECENT:
                self._recent.popitem(last=False)
        if result.error:
            is_unexpected = not attempt.cause and not isinstance(error, Reject | RetryAfter)
            log.warning(
                "attempt %d at the job %s on %r has failed: %s",
                *(attempt.job.attempt, attempt.id, attempt.job.topic, result.error),
                exc_info=error if is_unexpected else None,
            )
        if is_current:
            self.send(TakeJobsRequest(result=result))
        self._repeats = [job for job in self._repeats if not self._place(job)]
        self._begin_waiting()
        return None

    def send(self, request: TakeJobsRequest) -> None:
        """Send a request on the current link, if there is one."""
        if self.link:
            self.link.send(request)

    def _has_room(self) -> bool:
        return not self.is_stopping and len(self.running) < self._concurrency

    def _begin_waiting(self) -> None:
        while self._waiting and self._has_room():
            job = self._waiting.popleft()
            if not self._place(job):
                self._repeats.append(job)

    def _place(self, job: WorkJob) -> bool:
        """Report whether a job no longer has to wait. One worker never runs a job twice at once."""
        if self._reuse(job):
            return True
        if job.id in self.running or not self._has_room() or not self.link:
            return False
        attempt = self.running[job.id] = Attempt(job.id, self.link, job.number)
        attempt.job = Job._decode(job, lambda: self._extend(attempt))
        self._start(attempt)
        return True

    def _reuse(self, job: WorkJob) -> bool:
        """Report whether an earlier attempt answers for a job. The restart of a node thus makes no worker repeat its own work."""
        if job.is_copy and not job.original_id:  # it has the ID of its original, and an operator wants it to be done again
            return False
        if (was_late := self._recent.get(job.id)) is not None:
            if was_late:  # it answers only once, because an operator may replay the dead letter
                del self._recent[job.id]
            self.send(TakeJobsRequest(result=WorkResult(number=job.number, error=_LATE * was_late, succeeded_late=was_late)))
            return True
        attempt = self.running.get(job.id)
        if not attempt or not self.link or attempt.link is self.link or attempt.cause:  # after a crash, a link can bring two copies
            return False
        attempt.link, attempt.number = self.link, job.number
        return True

    def _extend(self, attempt: Attempt) -> None:
        """Do nothing between two links. The ack timeout starts again anyway when the job comes back."""
        with self.lock:
            if attempt.cause:
                raise Error(grpc.StatusCode.ABORTED, attempt.cause)
            if attempt.link is self.link:
                self.send(TakeJobsRequest(extended_number=attempt.number))


def _cancel(attempt: Attempt, cause: str) -> None:
    """Ask the handler to return. It may then skip a part of the work, so its result cannot complete the job."""
    if not attempt.cause:
        attempt.cause = cause
        attempt.job.cancelled.set()
        attempt.interrupt()


def _describe_result(attempt: Attempt, error: BaseException | None) -> WorkResult:
    result = WorkResult(number=attempt.number)
    if error is None and attempt.cause == _OVERDUE:
        result.error, result.succeeded_late = _LATE, True
    elif attempt.cause:
        result.error = attempt.cause
    elif error is not None:
        result.error, result.rejected = _describe_error(error), isinstance(error, Reject)
        if isinstance(error, RetryAfter):
            result.retry_delay.FromMicroseconds(round(error.seconds * 1e6))
    return result


def _describe_error(error: BaseException) -> str:
    """Return a text that a request can carry. An empty one would complete the job, and invalid UTF-8 cannot be sent."""
    try:
        text = str(error)
    except Exception:
        text = ""
    if not text or not isinstance(error, Reject | RetryAfter):
        text = f"{type(error).__name__}: {text}".removesuffix(": ")
    return text.encode(errors="replace")[:_MAX_ERROR_BYTES].decode(errors="ignore")
