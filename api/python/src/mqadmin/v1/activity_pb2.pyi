import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import group_pb2 as _group_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowActivityRequest(_message.Message):
    __slots__ = ("period", "limit", "local_only")
    PERIOD_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    period: _duration_pb2.Duration
    limit: int
    local_only: bool
    def __init__(self, period: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., limit: _Optional[int] = ..., local_only: _Optional[bool] = ...) -> None: ...

class ShowActivityResponse(_message.Message):
    __slots__ = ("nodes", "clients", "topics", "queues", "failures", "groups")
    NODES_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[NodeActivity]
    clients: _containers.RepeatedCompositeFieldContainer[ClientActivity]
    topics: _containers.RepeatedCompositeFieldContainer[TopicActivity]
    queues: _containers.RepeatedCompositeFieldContainer[QueueLength]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    groups: _containers.RepeatedCompositeFieldContainer[_group_pb2.Group]
    def __init__(self, nodes: _Optional[_Iterable[_Union[NodeActivity, _Mapping]]] = ..., clients: _Optional[_Iterable[_Union[ClientActivity, _Mapping]]] = ..., topics: _Optional[_Iterable[_Union[TopicActivity, _Mapping]]] = ..., queues: _Optional[_Iterable[_Union[QueueLength, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., groups: _Optional[_Iterable[_Union[_group_pb2.Group, _Mapping]]] = ...) -> None: ...

class NodeActivity(_message.Message):
    __slots__ = ("node", "received", "sent", "dropped", "connects", "clients", "waiting", "cpu", "memory")
    NODE_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_FIELD_NUMBER: _ClassVar[int]
    SENT_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    CONNECTS_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    CPU_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    node: str
    received: float
    sent: float
    dropped: float
    connects: float
    clients: int
    waiting: int
    cpu: float
    memory: int
    def __init__(self, node: _Optional[str] = ..., received: _Optional[float] = ..., sent: _Optional[float] = ..., dropped: _Optional[float] = ..., connects: _Optional[float] = ..., clients: _Optional[int] = ..., waiting: _Optional[int] = ..., cpu: _Optional[float] = ..., memory: _Optional[int] = ...) -> None: ...

class ClientActivity(_message.Message):
    __slots__ = ("client_id", "mountpoint", "node", "received", "sent")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_FIELD_NUMBER: _ClassVar[int]
    SENT_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    node: str
    received: float
    sent: float
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., node: _Optional[str] = ..., received: _Optional[float] = ..., sent: _Optional[float] = ...) -> None: ...

class TopicActivity(_message.Message):
    __slots__ = ("topic", "mountpoint", "received")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    received: float
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., received: _Optional[float] = ...) -> None: ...

class QueueLength(_message.Message):
    __slots__ = ("client_id", "mountpoint", "node", "waiting", "is_online")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    IS_ONLINE_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    node: str
    waiting: int
    is_online: bool
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., node: _Optional[str] = ..., waiting: _Optional[int] = ..., is_online: _Optional[bool] = ...) -> None: ...
