import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PublishMessageRequest(_message.Message):
    __slots__ = ("topic", "payload", "qos", "retain", "mountpoint", "dry_run", "job_key")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    RETAIN_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    JOB_KEY_FIELD_NUMBER: _ClassVar[int]
    topic: str
    payload: bytes
    qos: int
    retain: bool
    mountpoint: str
    dry_run: bool
    job_key: str
    def __init__(self, topic: _Optional[str] = ..., payload: _Optional[bytes] = ..., qos: _Optional[int] = ..., retain: _Optional[bool] = ..., mountpoint: _Optional[str] = ..., dry_run: _Optional[bool] = ..., job_key: _Optional[str] = ...) -> None: ...

class PublishMessageResponse(_message.Message):
    __slots__ = ("bytes", "dry_run", "job_id", "discarded", "key_status")
    BYTES_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    DISCARDED_FIELD_NUMBER: _ClassVar[int]
    KEY_STATUS_FIELD_NUMBER: _ClassVar[int]
    bytes: int
    dry_run: bool
    job_id: str
    discarded: str
    key_status: str
    def __init__(self, bytes: _Optional[int] = ..., dry_run: _Optional[bool] = ..., job_id: _Optional[str] = ..., discarded: _Optional[str] = ..., key_status: _Optional[str] = ...) -> None: ...

class WatchMessagesRequest(_message.Message):
    __slots__ = ("topic", "mountpoint", "count", "duration")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    DURATION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    count: int
    duration: _duration_pb2.Duration
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., count: _Optional[int] = ..., duration: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class WatchMessagesResponse(_message.Message):
    __slots__ = ("messages", "skipped")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[ReceivedMessage]
    skipped: int
    def __init__(self, messages: _Optional[_Iterable[_Union[ReceivedMessage, _Mapping]]] = ..., skipped: _Optional[int] = ...) -> None: ...

class ReceivedMessage(_message.Message):
    __slots__ = ("topic", "payload", "retained")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    RETAINED_FIELD_NUMBER: _ClassVar[int]
    topic: str
    payload: bytes
    retained: bool
    def __init__(self, topic: _Optional[str] = ..., payload: _Optional[bytes] = ..., retained: _Optional[bool] = ...) -> None: ...
