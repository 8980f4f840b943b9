import datetime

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

class EventType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    EVENT_TYPE_UNSPECIFIED: _ClassVar[EventType]
    EVENT_TYPE_CLIENT_CONNECTED: _ClassVar[EventType]
    EVENT_TYPE_CLIENT_DISCONNECTED: _ClassVar[EventType]
    EVENT_TYPE_CLIENT_REFUSED: _ClassVar[EventType]
    EVENT_TYPE_SESSION_TAKEN_OVER: _ClassVar[EventType]
    EVENT_TYPE_CLIENT_SLOWED: _ClassVar[EventType]
    EVENT_TYPE_MESSAGES_DROPPED: _ClassVar[EventType]
    EVENT_TYPE_PUBLISH_DENIED: _ClassVar[EventType]
    EVENT_TYPE_SUBSCRIBE_DENIED: _ClassVar[EventType]
    EVENT_TYPE_CONNECTION_FAILED: _ClassVar[EventType]
    EVENT_TYPE_MEMBER_JOINED: _ClassVar[EventType]
    EVENT_TYPE_MEMBER_LEFT: _ClassVar[EventType]
    EVENT_TYPE_MEMBER_REACHED: _ClassVar[EventType]
    EVENT_TYPE_MEMBER_LOST: _ClassVar[EventType]
    EVENT_TYPE_LEADER_CHANGED: _ClassVar[EventType]
    EVENT_TYPE_LISTENER_STARTED: _ClassVar[EventType]
    EVENT_TYPE_LISTENER_STOPPED: _ClassVar[EventType]
    EVENT_TYPE_BAN_ADDED: _ClassVar[EventType]
    EVENT_TYPE_BAN_ENDED: _ClassVar[EventType]
EVENT_TYPE_UNSPECIFIED: EventType
EVENT_TYPE_CLIENT_CONNECTED: EventType
EVENT_TYPE_CLIENT_DISCONNECTED: EventType
EVENT_TYPE_CLIENT_REFUSED: EventType
EVENT_TYPE_SESSION_TAKEN_OVER: EventType
EVENT_TYPE_CLIENT_SLOWED: EventType
EVENT_TYPE_MESSAGES_DROPPED: EventType
EVENT_TYPE_PUBLISH_DENIED: EventType
EVENT_TYPE_SUBSCRIBE_DENIED: EventType
EVENT_TYPE_CONNECTION_FAILED: EventType
EVENT_TYPE_MEMBER_JOINED: EventType
EVENT_TYPE_MEMBER_LEFT: EventType
EVENT_TYPE_MEMBER_REACHED: EventType
EVENT_TYPE_MEMBER_LOST: EventType
EVENT_TYPE_LEADER_CHANGED: EventType
EVENT_TYPE_LISTENER_STARTED: EventType
EVENT_TYPE_LISTENER_STOPPED: EventType
EVENT_TYPE_BAN_ADDED: EventType
EVENT_TYPE_BAN_ENDED: EventType

class WatchEventsRequest(_message.Message):
    __slots__ = ("follow", "limit", "types", "client_id", "mountpoint", "user", "node", "since", "local_only")
    FOLLOW_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    TYPES_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    follow: bool
    limit: int
    types: _containers.RepeatedScalarFieldContainer[EventType]
    client_id: str
    mountpoint: str
    user: str
    node: str
    since: _timestamp_pb2.Timestamp
    local_only: bool
    def __init__(self, follow: _Optional[bool] = ..., limit: _Optional[int] = ..., types: _Optional[_Iterable[_Union[EventType, str]]] = ..., client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., user: _Optional[str] = ..., node: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., local_only: _Optional[bool] = ...) -> None: ...

class WatchEventsResponse(_message.Message):
    __slots__ = ("event", "lost", "missing_node", "live", "outdated", "failures")
    EVENT_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODE_FIELD_NUMBER: _ClassVar[int]
    LIVE_FIELD_NUMBER: _ClassVar[int]
    OUTDATED_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    event: Event
    lost: int
    missing_node: str
    live: bool
    outdated: bool
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, event: _Optional[_Union[Event, _Mapping]] = ..., lost: _Optional[int] = ..., missing_node: _Optional[str] = ..., live: _Optional[bool] = ..., outdated: _Optional[bool] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class Event(_message.Message):
    __slots__ = ("time", "type", "node", "client_id", "mountpoint", "user", "address", "reason", "member", "topic", "repeats", "last_repeat_time", "other_clients")
    TIME_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    REPEATS_FIELD_NUMBER: _ClassVar[int]
    LAST_REPEAT_TIME_FIELD_NUMBER: _ClassVar[int]
    OTHER_CLIENTS_FIELD_NUMBER: _ClassVar[int]
    time: _timestamp_pb2.Timestamp
    type: EventType
    node: str
    client_id: str
    mountpoint: str
    user: str
    address: str
    reason: str
    member: str
    topic: str
    repeats: int
    last_repeat_time: _timestamp_pb2.Timestamp
    other_clients: bool
    def __init__(self, time: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., type: _Optional[_Union[EventType, str]] = ..., node: _Optional[str] = ..., client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., reason: _Optional[str] = ..., member: _Optional[str] = ..., topic: _Optional[str] = ..., repeats: _Optional[int] = ..., last_repeat_time: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., other_clients: _Optional[bool] = ...) -> None: ...
