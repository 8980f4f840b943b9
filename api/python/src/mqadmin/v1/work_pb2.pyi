import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import retain_pb2 as _retain_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TakeJobsRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "window", "result", "drain", "stops_overdue_jobs", "prefetch", "wants_properties", "returns_jobs", "returned_numbers", "extended_number")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    WINDOW_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    DRAIN_FIELD_NUMBER: _ClassVar[int]
    STOPS_OVERDUE_JOBS_FIELD_NUMBER: _ClassVar[int]
    PREFETCH_FIELD_NUMBER: _ClassVar[int]
    WANTS_PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    RETURNS_JOBS_FIELD_NUMBER: _ClassVar[int]
    RETURNED_NUMBERS_FIELD_NUMBER: _ClassVar[int]
    EXTENDED_NUMBER_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    window: int
    result: WorkResult
    drain: bool
    stops_overdue_jobs: bool
    prefetch: bool
    wants_properties: bool
    returns_jobs: bool
    returned_numbers: _containers.RepeatedScalarFieldContainer[int]
    extended_number: int
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., window: _Optional[int] = ..., result: _Optional[_Union[WorkResult, _Mapping]] = ..., drain: _Optional[bool] = ..., stops_overdue_jobs: _Optional[bool] = ..., prefetch: _Optional[bool] = ..., wants_properties: _Optional[bool] = ..., returns_jobs: _Optional[bool] = ..., returned_numbers: _Optional[_Iterable[int]] = ..., extended_number: _Optional[int] = ...) -> None: ...

class WorkResult(_message.Message):
    __slots__ = ("number", "error", "rejected", "retry_delay", "succeeded_late")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    REJECTED_FIELD_NUMBER: _ClassVar[int]
    RETRY_DELAY_FIELD_NUMBER: _ClassVar[int]
    SUCCEEDED_LATE_FIELD_NUMBER: _ClassVar[int]
    number: int
    error: str
    rejected: bool
    retry_delay: _duration_pb2.Duration
    succeeded_late: bool
    def __init__(self, number: _Optional[int] = ..., error: _Optional[str] = ..., rejected: _Optional[bool] = ..., retry_delay: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., succeeded_late: _Optional[bool] = ...) -> None: ...

class TakeJobsResponse(_message.Message):
    __slots__ = ("client_id", "job", "payload_part", "overdue_number", "recall")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_PART_FIELD_NUMBER: _ClassVar[int]
    OVERDUE_NUMBER_FIELD_NUMBER: _ClassVar[int]
    RECALL_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    job: WorkJob
    payload_part: bytes
    overdue_number: int
    recall: bool
    def __init__(self, client_id: _Optional[str] = ..., job: _Optional[_Union[WorkJob, _Mapping]] = ..., payload_part: _Optional[bytes] = ..., overdue_number: _Optional[int] = ..., recall: _Optional[bool] = ...) -> None: ...

class WorkJob(_message.Message):
    __slots__ = ("number", "id", "received_at", "topic", "qos", "client_id", "attempt", "payload", "payload_size", "properties", "original_id", "is_copy")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_AT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_SIZE_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    ORIGINAL_ID_FIELD_NUMBER: _ClassVar[int]
    IS_COPY_FIELD_NUMBER: _ClassVar[int]
    number: int
    id: str
    received_at: _timestamp_pb2.Timestamp
    topic: str
    qos: int
    client_id: str
    attempt: int
    payload: bytes
    payload_size: int
    properties: _retain_pb2.MessageProperties
    original_id: str
    is_copy: bool
    def __init__(self, number: _Optional[int] = ..., id: _Optional[str] = ..., received_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., topic: _Optional[str] = ..., qos: _Optional[int] = ..., client_id: _Optional[str] = ..., attempt: _Optional[int] = ..., payload: _Optional[bytes] = ..., payload_size: _Optional[int] = ..., properties: _Optional[_Union[_retain_pb2.MessageProperties, _Mapping]] = ..., original_id: _Optional[str] = ..., is_copy: _Optional[bool] = ...) -> None: ...

class ProduceJobsRequest(_message.Message):
    __slots__ = ("producer_secret", "mountpoint", "jobs", "payload_part", "released_slots")
    PRODUCER_SECRET_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_PART_FIELD_NUMBER: _ClassVar[int]
    RELEASED_SLOTS_FIELD_NUMBER: _ClassVar[int]
    producer_secret: bytes
    mountpoint: str
    jobs: _containers.RepeatedCompositeFieldContainer[NewJob]
    payload_part: bytes
    released_slots: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, producer_secret: _Optional[bytes] = ..., mountpoint: _Optional[str] = ..., jobs: _Optional[_Iterable[_Union[NewJob, _Mapping]]] = ..., payload_part: _Optional[bytes] = ..., released_slots: _Optional[_Iterable[int]] = ...) -> None: ...

class NewJob(_message.Message):
    __slots__ = ("slot", "repeat", "number", "sent_at", "topic", "payload", "payload_size", "properties", "delay_seconds")
    SLOT_FIELD_NUMBER: _ClassVar[int]
    REPEAT_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    SENT_AT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_SIZE_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    DELAY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    slot: int
    repeat: bool
    number: int
    sent_at: _timestamp_pb2.Timestamp
    topic: str
    payload: bytes
    payload_size: int
    properties: _retain_pb2.MessageProperties
    delay_seconds: int
    def __init__(self, slot: _Optional[int] = ..., repeat: _Optional[bool] = ..., number: _Optional[int] = ..., sent_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., topic: _Optional[str] = ..., payload: _Optional[bytes] = ..., payload_size: _Optional[int] = ..., properties: _Optional[_Union[_retain_pb2.MessageProperties, _Mapping]] = ..., delay_seconds: _Optional[int] = ...) -> None: ...

class ProduceJobsResponse(_message.Message):
    __slots__ = ("client_id", "now", "resumed", "answers", "freed_slots")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    RESUMED_FIELD_NUMBER: _ClassVar[int]
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    FREED_SLOTS_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    now: _timestamp_pb2.Timestamp
    resumed: bool
    answers: _containers.RepeatedCompositeFieldContainer[JobAnswer]
    freed_slots: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, client_id: _Optional[str] = ..., now: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., resumed: _Optional[bool] = ..., answers: _Optional[_Iterable[_Union[JobAnswer, _Mapping]]] = ..., freed_slots: _Optional[_Iterable[int]] = ...) -> None: ...

class JobAnswer(_message.Message):
    __slots__ = ("slot", "id", "code", "error", "key_status")
    SLOT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    KEY_STATUS_FIELD_NUMBER: _ClassVar[int]
    slot: int
    id: str
    code: int
    error: str
    key_status: str
    def __init__(self, slot: _Optional[int] = ..., id: _Optional[str] = ..., code: _Optional[int] = ..., error: _Optional[str] = ..., key_status: _Optional[str] = ...) -> None: ...
