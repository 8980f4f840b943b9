import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from mqadmin.v1 import retain_pb2 as _retain_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CopyStep(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    COPY_STEP_UNSPECIFIED: _ClassVar[CopyStep]
    COPY_STEP_INSPECT: _ClassVar[CopyStep]
    COPY_STEP_FORGET: _ClassVar[CopyStep]
    COPY_STEP_SEND: _ClassVar[CopyStep]
COPY_STEP_UNSPECIFIED: CopyStep
COPY_STEP_INSPECT: CopyStep
COPY_STEP_FORGET: CopyStep
COPY_STEP_SEND: CopyStep

class HistoryGap(_message.Message):
    __slots__ = ("age_seconds", "cause", "node")
    AGE_SECONDS_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    age_seconds: float
    cause: str
    node: str
    def __init__(self, age_seconds: _Optional[float] = ..., cause: _Optional[str] = ..., node: _Optional[str] = ...) -> None: ...

class HistoryMessage(_message.Message):
    __slots__ = ("id", "accepted_at", "node", "topic", "payload", "qos", "retain", "client_id", "expires_at", "properties", "position")
    ID_FIELD_NUMBER: _ClassVar[int]
    ACCEPTED_AT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    RETAIN_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    id: str
    accepted_at: _timestamp_pb2.Timestamp
    node: str
    topic: str
    payload: bytes
    qos: int
    retain: bool
    client_id: str
    expires_at: _timestamp_pb2.Timestamp
    properties: _retain_pb2.MessageProperties
    position: str
    def __init__(self, id: _Optional[str] = ..., accepted_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., node: _Optional[str] = ..., topic: _Optional[str] = ..., payload: _Optional[bytes] = ..., qos: _Optional[int] = ..., retain: _Optional[bool] = ..., client_id: _Optional[str] = ..., expires_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., properties: _Optional[_Union[_retain_pb2.MessageProperties, _Mapping]] = ..., position: _Optional[str] = ...) -> None: ...

class ReadHistoryRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "message_topic", "since", "until", "limit", "page_token", "local_only")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    limit: int
    page_token: str
    local_only: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., local_only: _Optional[bool] = ...) -> None: ...

class ReadHistoryResponse(_message.Message):
    __slots__ = ("messages", "next_page_token", "failures", "taken_over_nodes", "warnings", "incomplete")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    TAKEN_OVER_NODES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[HistoryMessage]
    next_page_token: str
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    taken_over_nodes: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    incomplete: bool
    def __init__(self, messages: _Optional[_Iterable[_Union[HistoryMessage, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., taken_over_nodes: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ..., incomplete: _Optional[bool] = ...) -> None: ...

class CopyHistoryRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "to", "to_topic", "message_topic", "since", "until", "from_node", "dry_run", "local_only", "restart", "step", "records")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    TO_TOPIC_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    RESTART_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    to: str
    to_topic: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    from_node: str
    dry_run: bool
    local_only: bool
    restart: bool
    step: CopyStep
    records: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., to: _Optional[str] = ..., to_topic: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., from_node: _Optional[str] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ..., restart: _Optional[bool] = ..., step: _Optional[_Union[CopyStep, str]] = ..., records: _Optional[_Iterable[bytes]] = ...) -> None: ...

class CopyHistoryResponse(_message.Message):
    __slots__ = ("progress", "result", "part")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    PART_FIELD_NUMBER: _ClassVar[int]
    progress: CopyHistoryProgress
    result: CopyHistoryResult
    part: bytes
    def __init__(self, progress: _Optional[_Union[CopyHistoryProgress, _Mapping]] = ..., result: _Optional[_Union[CopyHistoryResult, _Mapping]] = ..., part: _Optional[bytes] = ...) -> None: ...

class CopyHistoryProgress(_message.Message):
    __slots__ = ("done", "total", "copied")
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    COPIED_FIELD_NUMBER: _ClassVar[int]
    done: int
    total: int
    copied: int
    def __init__(self, done: _Optional[int] = ..., total: _Optional[int] = ..., copied: _Optional[int] = ...) -> None: ...

class CopyHistoryResult(_message.Message):
    __slots__ = ("effect", "failures", "taken_over_nodes", "skipped", "expired", "missed", "left", "incomplete", "copied_before", "record", "interrupted")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    TAKEN_OVER_NODES_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    MISSED_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    COPIED_BEFORE_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    INTERRUPTED_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    taken_over_nodes: _containers.RepeatedScalarFieldContainer[str]
    skipped: int
    expired: int
    missed: int
    left: int
    incomplete: bool
    copied_before: int
    record: bytes
    interrupted: bool
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., taken_over_nodes: _Optional[_Iterable[str]] = ..., skipped: _Optional[int] = ..., expired: _Optional[int] = ..., missed: _Optional[int] = ..., left: _Optional[int] = ..., incomplete: _Optional[bool] = ..., copied_before: _Optional[int] = ..., record: _Optional[bytes] = ..., interrupted: _Optional[bool] = ...) -> None: ...
