import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class LossKey(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LOSS_KEY_UNSPECIFIED: _ClassVar[LossKey]
    LOSS_KEY_REASON: _ClassVar[LossKey]
    LOSS_KEY_CLIENT: _ClassVar[LossKey]
    LOSS_KEY_TOPIC: _ClassVar[LossKey]
    LOSS_KEY_NODE: _ClassVar[LossKey]
LOSS_KEY_UNSPECIFIED: LossKey
LOSS_KEY_REASON: LossKey
LOSS_KEY_CLIENT: LossKey
LOSS_KEY_TOPIC: LossKey
LOSS_KEY_NODE: LossKey

class ShowLossesRequest(_message.Message):
    __slots__ = ("by", "since", "limit", "client_id", "mountpoint", "local_only")
    BY_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    by: LossKey
    since: _duration_pb2.Duration
    limit: int
    client_id: str
    mountpoint: str
    local_only: bool
    def __init__(self, by: _Optional[_Union[LossKey, str]] = ..., since: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., limit: _Optional[int] = ..., client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., local_only: _Optional[bool] = ...) -> None: ...

class ShowLossesResponse(_message.Message):
    __slots__ = ("losses", "others", "total", "since", "missing_nodes", "outdated_nodes", "lost_disks", "failures", "partial")
    LOSSES_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODES_FIELD_NUMBER: _ClassVar[int]
    OUTDATED_NODES_FIELD_NUMBER: _ClassVar[int]
    LOST_DISKS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    losses: _containers.RepeatedCompositeFieldContainer[Loss]
    others: Loss
    total: int
    since: _timestamp_pb2.Timestamp
    missing_nodes: _containers.RepeatedScalarFieldContainer[str]
    outdated_nodes: _containers.RepeatedScalarFieldContainer[str]
    lost_disks: _containers.RepeatedCompositeFieldContainer[LostDisk]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    partial: bool
    def __init__(self, losses: _Optional[_Iterable[_Union[Loss, _Mapping]]] = ..., others: _Optional[_Union[Loss, _Mapping]] = ..., total: _Optional[int] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., missing_nodes: _Optional[_Iterable[str]] = ..., outdated_nodes: _Optional[_Iterable[str]] = ..., lost_disks: _Optional[_Iterable[_Union[LostDisk, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., partial: _Optional[bool] = ...) -> None: ...

class LostDisk(_message.Message):
    __slots__ = ("node", "sessions", "time")
    NODE_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    node: str
    sessions: int
    time: _timestamp_pb2.Timestamp
    def __init__(self, node: _Optional[str] = ..., sessions: _Optional[int] = ..., time: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class Loss(_message.Message):
    __slots__ = ("reason", "client_id", "mountpoint", "topic", "node", "messages", "reasons", "partial", "last")
    REASON_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    REASONS_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    reason: str
    client_id: str
    mountpoint: str
    topic: str
    node: str
    messages: int
    reasons: _containers.RepeatedCompositeFieldContainer[LossReason]
    partial: bool
    last: _timestamp_pb2.Timestamp
    def __init__(self, reason: _Optional[str] = ..., client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., topic: _Optional[str] = ..., node: _Optional[str] = ..., messages: _Optional[int] = ..., reasons: _Optional[_Iterable[_Union[LossReason, _Mapping]]] = ..., partial: _Optional[bool] = ..., last: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class LossReason(_message.Message):
    __slots__ = ("reason", "messages")
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    reason: str
    messages: int
    def __init__(self, reason: _Optional[str] = ..., messages: _Optional[int] = ...) -> None: ...
