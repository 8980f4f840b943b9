"""The jobs of a producer that wait for their turn."""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field

from mqadmin._new_job import Batch, Entry

LANE_JOBS, _LANE_BYTES = 2048, 4 << 20


@dataclass(slots=True)
class _Lane:
    waiting: deque[Entry] = field(default_factory=deque)
    jobs: int = 0  # these two count the jobs that are sent and have no answer
    size: int = 0


class Lanes:
    """A lane has the batches whose first jobs have the same topic. Each has a limit, so a full group leaves room for the others."""

    def __init__(self) -> None:
        self._lanes: dict[str, _Lane] = {}
        self._ready: dict[str, _Lane] = {}  # the lanes that may have a job to send

    def __bool__(self) -> bool:
        return bool(self._lanes)

    def has_waiting(self) -> bool:
        """Report whether any job has not been sent."""
        return any(lane.waiting for lane in self._lanes.values())

    def add(self, batch: Batch) -> None:
        """Queue the jobs of a batch that has some."""
        topic = _find_topic(batch)
        lane = self._lanes.setdefault(topic, _Lane())
        self._ready[topic] = lane
        lane.waiting.extend(batch.entries)

    def take_next(self) -> Entry | None:
        """Return a job to send. It counts against its lane until `record_answer`."""
        while self._ready:
            topic, lane = next(iter(self._ready.items()))
            if lane.waiting and lane.jobs < LANE_JOBS and lane.size < _LANE_BYTES:
                entry = lane.waiting.popleft()
                lane.jobs += 1
                lane.size += len(entry.payload)
                return entry
            del self._ready[topic]
        return None

    def record_answer(self, entry: Entry) -> None:
        """Make room for the next job of the lane."""
        topic = _find_topic(entry.batch)
        lane = self._lanes[topic]
        lane.jobs -= 1
        lane.size -= len(entry.payload)
        if lane.waiting:
            self._ready[topic] = lane
        self._drop_if_empty(topic)

    def remove(self, batch: Batch) -> None:
        """Forget the waiting jobs of a batch whose caller has given up."""
        topic = _find_topic(batch)
        if lane := self._lanes.get(topic):
            lane.waiting = deque(entry for entry in lane.waiting if entry.batch is not batch)
            self._drop_if_empty(topic)

    def take_waiting(self) -> Iterator[Entry]:
        """Remove all jobs that have not been sent."""
        for topic, lane in list(self._lanes.items()):
            while lane.waiting:
                yield lane.waiting.popleft()
            self._drop_if_empty(topic)

    def _drop_if_empty(self, topic: str) -> None:
        lane = self._lanes[topic]
        if not lane.waiting and lane.jobs == 0:
            del self._lanes[topic]
            self._ready.pop(topic, None)


def _find_topic(batch: Batch) -> str:
    return batch.entries[0].head.topic
