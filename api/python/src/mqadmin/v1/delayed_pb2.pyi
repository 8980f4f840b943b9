import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class DelayedMessage(_message.Message):
    __slots__ = ("id", "topic", "mountpoint", "due_at", "accepted_at", "expires_at", "state", "qos", "retain", "publisher", "node", "payload", "payload_size")
    ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    DUE_AT_FIELD_NUMBER: _ClassVar[int]
    ACCEPTED_AT_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    RETAIN_FIELD_NUMBER: _ClassVar[int]
    PUBLISHER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_SIZE_FIELD_NUMBER: _ClassVar[int]
    id: str
    topic: str
    mountpoint: str
    due_at: _timestamp_pb2.Timestamp
    accepted_at: _timestamp_pb2.Timestamp
    expires_at: _timestamp_pb2.Timestamp
    state: str
    qos: int
    retain: bool
    publisher: str
    node: str
    payload: bytes
    payload_size: int
    def __init__(self, id: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., due_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., accepted_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., expires_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., state: _Optional[str] = ..., qos: _Optional[int] = ..., retain: _Optional[bool] = ..., publisher: _Optional[str] = ..., node: _Optional[str] = ..., payload: _Optional[bytes] = ..., payload_size: _Optional[int] = ...) -> None: ...

class ShowDelayedRequest(_message.Message):
    __slots__ = ("topic", "mountpoint", "id", "limit", "page_token", "local_only")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    id: str
    limit: int
    page_token: str
    local_only: bool
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., local_only: _Optional[bool] = ...) -> None: ...

class ShowDelayedResponse(_message.Message):
    __slots__ = ("messages", "next_page_token", "waiting", "failures")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[DelayedMessage]
    next_page_token: str
    waiting: int
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, messages: _Optional[_Iterable[_Union[DelayedMessage, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., waiting: _Optional[int] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class DeleteDelayedRequest(_message.Message):
    __slots__ = ("topic", "mountpoint", "id", "dry_run", "local_only")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    id: str
    dry_run: bool
    local_only: bool
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ...) -> None: ...

class DeleteDelayedResponse(_message.Message):
    __slots__ = ("effect", "failures")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...
