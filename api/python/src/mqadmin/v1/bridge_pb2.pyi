import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowBridgesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ShowBridgesResponse(_message.Message):
    __slots__ = ("bridges", "witness")
    BRIDGES_FIELD_NUMBER: _ClassVar[int]
    WITNESS_FIELD_NUMBER: _ClassVar[int]
    bridges: _containers.RepeatedCompositeFieldContainer[Bridge]
    witness: bool
    def __init__(self, bridges: _Optional[_Iterable[_Union[Bridge, _Mapping]]] = ..., witness: _Optional[bool] = ...) -> None: ...

class Bridge(_message.Message):
    __slots__ = ("name", "endpoint", "state", "since", "node", "error", "error_time", "waiting", "max_waiting", "dropped", "losses", "missing_subscriptions", "set_aside", "mountpoint")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ERROR_TIME_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    MAX_WAITING_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    LOSSES_FIELD_NUMBER: _ClassVar[int]
    MISSING_SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    SET_ASIDE_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    name: str
    endpoint: str
    state: str
    since: _timestamp_pb2.Timestamp
    node: str
    error: str
    error_time: _timestamp_pb2.Timestamp
    waiting: int
    max_waiting: int
    dropped: int
    losses: _containers.RepeatedCompositeFieldContainer[BridgeLoss]
    missing_subscriptions: _containers.RepeatedCompositeFieldContainer[BridgeSubscription]
    set_aside: int
    mountpoint: str
    def __init__(self, name: _Optional[str] = ..., endpoint: _Optional[str] = ..., state: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., node: _Optional[str] = ..., error: _Optional[str] = ..., error_time: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., waiting: _Optional[int] = ..., max_waiting: _Optional[int] = ..., dropped: _Optional[int] = ..., losses: _Optional[_Iterable[_Union[BridgeLoss, _Mapping]]] = ..., missing_subscriptions: _Optional[_Iterable[_Union[BridgeSubscription, _Mapping]]] = ..., set_aside: _Optional[int] = ..., mountpoint: _Optional[str] = ...) -> None: ...

class BridgeLoss(_message.Message):
    __slots__ = ("reason", "messages")
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    reason: str
    messages: int
    def __init__(self, reason: _Optional[str] = ..., messages: _Optional[int] = ...) -> None: ...

class BridgeSubscription(_message.Message):
    __slots__ = ("filter", "error")
    FILTER_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    filter: str
    error: str
    def __init__(self, filter: _Optional[str] = ..., error: _Optional[str] = ...) -> None: ...

class StartBridgeRequest(_message.Message):
    __slots__ = ("name", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class StartBridgeResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class StopBridgeRequest(_message.Message):
    __slots__ = ("name", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class StopBridgeResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...
