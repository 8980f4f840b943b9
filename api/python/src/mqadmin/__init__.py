"""Workers, producers and admin scripts for the mqadmin MQTT broker."""

from mqadmin._client import connect
from mqadmin._config import Config, load_config
from mqadmin._errors import BatchError, Error, UnconfirmedError
from mqadmin._job import Job, Reject, RetryAfter, Stop
from mqadmin._new_job import JobId, NewJob
from mqadmin._producer import AsyncProducer, Producer
from mqadmin._worker import Worker

__all__ = [
    "AsyncProducer",
    "BatchError",
    "Config",
    "Error",
    "Job",
    "JobId",
    "NewJob",
    "Producer",
    "Reject",
    "RetryAfter",
    "Stop",
    "UnconfirmedError",
    "Worker",
    "connect",
    "load_config",
]
