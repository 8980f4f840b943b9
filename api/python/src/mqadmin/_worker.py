"""Runs a function for each job of a declared group."""

import asyncio
import contextlib
import inspect
import queue
import signal
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from mqadmin._attempts import Attempt
from mqadmin._config import Config
from mqadmin._job import Job, Stop
from mqadmin._membership import Membership
from mqadmin._nodes import Nodes
from mqadmin.v1.work_pb2 import TakeJobsRequest

_MAX_CONCURRENCY = 65535


class Worker:
    """Calls `handler` for each job of `group`, at most `concurrency` times at once. A worker can run only once.

    A plain handler runs in a thread, and an `async` one in a task. It completes its job by returning, so it must not return before
    the work is done. Any exception is a failed attempt; `Reject`, `RetryAfter` and `Stop` say more. A job can run twice, but its ID
    never changes.

    Without `config`, the settings are those of `load_config()`. `topic` and `mountpoint` are needed only if several groups have that
    name. With `prefetch`, a worker with quick jobs gets about 100 ms of work in advance.
    """

    def __init__(
        self,
        handler: Callable[[Job], object],
        group: str,
        config: Config | None = None,
        *,
        concurrency: int = 1,
        prefetch: bool = True,
        topic: str = "",
        mountpoint: str = "",
    ) -> None:
        if not callable(handler):
            raise TypeError("the handler must be a function")
        if not group:
            raise ValueError("the group is empty; set it to the name of a declared group")
        if not 1 <= concurrency <= _MAX_CONCURRENCY:
            raise ValueError(f"the concurrency is {concurrency}, but must be between 1 and {_MAX_CONCURRENCY}")
        first = TakeJobsRequest(name=group, topic=topic, mountpoint=mountpoint, window=concurrency, prefetch=prefetch)
        first.stops_overdue_jobs = first.wants_properties = first.returns_jobs = True
        self._handler: Callable[[Job], Any] = handler
        self._is_async = inspect.iscoroutinefunction(handler) or inspect.iscoroutinefunction(type(handler).__call__)
        self._membership = Membership(Nodes(config), first, self._start)
        self._concurrency = concurrency
        self._begun = queue.SimpleQueue[Attempt | None]()  # for the threads of a plain handler
        self._loop: asyncio.AbstractEventLoop | None = None
        self._has_run = False

    def run(self) -> None:
        """Work until `stop` is called, or in the main thread until SIGTERM or SIGINT. Then finish the running jobs, and return.

        If the connection breaks, the handlers continue while the worker connects again. It raises `Error` if no node can be reached
        at the start, if the group does not exist, or if the broker refuses the credentials. No handler is running by then.
        """
        with _handle_signals(self.stop):
            if self._is_async:
                asyncio.run(self.run_async())
            else:
                self._work()

    async def run_async(self) -> None:
        """Do as `run`, with `async` handlers on the current event loop. It handles no signals, and a cancellation acts as `stop`."""
        loop = asyncio.get_running_loop()
        self._loop = loop if self._is_async else None
        with ThreadPoolExecutor(1, "mqadmin-worker") as thread:  # the loop's own threads belong to the handlers
            work, cancellation = loop.run_in_executor(thread, self._work), None
            while not work.done():
                try:
                    await asyncio.wait([work])
                except asyncio.CancelledError as error:
                    cancellation = error
                    self.stop()
        work.result()
        if cancellation:
            raise cancellation

    def stop(self) -> None:
        """Take no further jobs. It does not wait, and any thread or signal handler may call it."""
        self._membership.request_stop()

    def _work(self) -> None:
        if self._has_run:
            raise RuntimeError("a worker can run only once")
        self._has_run = True
        threads = 0 if self._is_async else self._concurrency
        try:
            for _ in range(threads):  # a ThreadPoolExecutor would refuse jobs once the main thread has ended
                threading.Thread(target=self._call_plain, name="mqadmin-handler", daemon=True).start()
            failure = self._membership.run()
        except BaseException:  # it may come from a signal handler of the program, while jobs are running
            self.stop()
            self._membership.run()
            raise
        finally:
            for _ in range(threads):
                self._begun.put(None)
        if failure:
            raise failure

    def _start(self, attempt: Attempt) -> None:
        if self._loop:
            self._loop.call_soon_threadsafe(self._start_task, self._loop, attempt)
        else:
            self._begun.put(attempt)

    def _call_plain(self) -> None:
        while attempt := self._begun.get():
            error: BaseException | None = None
            try:
                _refuse_unfinished(self._handler(attempt.job))
            except BaseException as failure:
                error = failure
            self._membership.on_attempt_ended(attempt, error)

    def _start_task(self, loop: asyncio.AbstractEventLoop, attempt: Attempt) -> None:
        def report(task: asyncio.Task[BaseException | None]) -> None:
            self._membership.on_attempt_ended(attempt, asyncio.CancelledError() if task.cancelled() else task.result())

        task = loop.create_task(self._call_async(attempt.job))
        task.add_done_callback(report)
        attempt.interrupt = lambda: loop.call_soon_threadsafe(task.cancel)  # this also keeps the task alive
        if attempt.job.cancelled.is_set():
            task.cancel()

    async def _call_async(self, job: Job) -> BaseException | None:
        try:
            _refuse_unfinished(await self._handler(job))
        except BaseException as error:  # SystemExit would otherwise end the event loop
            return error
        return None


def _refuse_unfinished(result: object) -> None:
    """Keep a job from counting as done if its handler has only returned the work."""
    if result is not None and isinstance(result, Awaitable | Future | Generator | AsyncGenerator):
        if inspect.iscoroutine(result):
            result.close()
        raise Stop(f"the handler has returned a {type(result).__name__} instead of waiting for its work")


@contextlib.contextmanager
def _handle_signals(stop: Callable[[], None]) -> Iterator[None]:
    numbers = (signal.SIGTERM, signal.SIGINT) if threading.current_thread() is threading.main_thread() else ()
    former = {number: signal.signal(number, lambda *_: stop()) for number in numbers}
    try:
        yield
    finally:
        for number, handler in former.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)
