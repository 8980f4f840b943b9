"""The blocking and the asyncio form of the producer. Both only wait for the same Session."""

import asyncio
import concurrent.futures
import contextlib
from collections.abc import Iterable, Iterator
from typing import Self, Unpack, cast

import grpc

from mqadmin._config import Config
from mqadmin._errors import BatchError, Error
from mqadmin._new_job import Batch, JobId, JobOptions, NewJob
from mqadmin._nodes import Nodes
from mqadmin._session import Session


class _Publisher:
    def __init__(self, config: Config | None = None, *, mountpoint: str = "") -> None:
        self._session = Session(Nodes(config), mountpoint)

    @contextlib.contextmanager
    def _submit(self, jobs: Iterable[NewJob]) -> Iterator[Batch]:
        """Give each job a result, however the wait for them ends."""
        batch = Batch(jobs)
        try:
            self._session.submit(batch)
            yield batch
        finally:
            reason = "the broker has not answered in time; it may be down, or a group may be full"
            self._session.abandon(batch, Error(grpc.StatusCode.DEADLINE_EXCEEDED, reason))


class Producer(_Publisher):
    """Publishes jobs. It connects with its first job, and threads can share it. Close it, or use it in a `with` statement.

    When its node fails, it continues on another one, and stores no job twice. Without `config`, the settings are those of
    `load_config()`. A process that forks has to create its producer afterwards.
    """

    def publish(self, topic: str, payload: bytes | str = b"", *, timeout: float | None = None, **options: Unpack[JobOptions]) -> JobId:
        """Store one job on disk, and return its ID. While no node can store jobs, wait for up to `timeout` seconds.

        The options are those of `NewJob`. It raises `Error` if the job was not stored, and `UnconfirmedError` if it may have been.
        """
        return _take_id(self._publish([NewJob(topic, payload, **options)], timeout))

    def publish_batch(self, jobs: Iterable[NewJob], *, timeout: float | None = None) -> list[JobId]:
        """Store several jobs in their order, and return their IDs. This is not a transaction: `BatchError` has each job's result."""
        return _take_ids(self._publish(jobs, timeout))

    def _publish(self, jobs: Iterable[NewJob], timeout: float | None) -> Batch:
        with self._submit(jobs) as batch:
            concurrent.futures.wait([batch.done], timeout)
        return batch

    def close(self, timeout: float | None = None) -> None:
        """Wait for the jobs that are being published, and end the session. After `timeout` seconds, those jobs fail."""
        self._session.close(timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncProducer(_Publisher):
    """`Producer` for asyncio. The jobs of a cancelled call may have been stored."""

    async def publish(
        self, topic: str, payload: bytes | str = b"", *, timeout: float | None = None, **options: Unpack[JobOptions]
    ) -> JobId:
        """See `Producer.publish`."""
        return _take_id(await self._publish([NewJob(topic, payload, **options)], timeout))

    async def publish_batch(self, jobs: Iterable[NewJob], *, timeout: float | None = None) -> list[JobId]:
        """See `Producer.publish_batch`."""
        return _take_ids(await self._publish(jobs, timeout))

    async def _publish(self, jobs: Iterable[NewJob], timeout: float | None) -> Batch:
        with self._submit(jobs) as batch:
            await asyncio.wait([asyncio.wrap_future(batch.done)], timeout=timeout)
        return batch

    async def close(self, timeout: float | None = None) -> None:
        """See `Producer.close`."""
        await asyncio.to_thread(self._session.close, timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


def _take_id(batch: Batch) -> JobId:
    [result] = batch.results
    if isinstance(result, Error):
        raise result
    return cast("JobId", result)


def _take_ids(batch: Batch) -> list[JobId]:
    ids = [result for result in batch.results if isinstance(result, JobId)]
    if len(ids) < len(batch.results):
        raise BatchError(batch.results)
    return ids
