import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import subscription_pb2 as _subscription_pb2
from mqadmin.v1 import wait_pb2 as _wait_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class StopNodeRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class StopNodeResponse(_message.Message):
    __slots__ = ("node", "sessions", "warnings")
    NODE_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    node: str
    sessions: int
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node: _Optional[str] = ..., sessions: _Optional[int] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class GetNodeStatusRequest(_message.Message):
    __slots__ = ("own_subscriptions", "rule_warnings", "full_limits", "client_troubles")
    OWN_SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    RULE_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    FULL_LIMITS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_TROUBLES_FIELD_NUMBER: _ClassVar[int]
    own_subscriptions: bool
    rule_warnings: bool
    full_limits: bool
    client_troubles: bool
    def __init__(self, own_subscriptions: _Optional[bool] = ..., rule_warnings: _Optional[bool] = ..., full_limits: _Optional[bool] = ..., client_troubles: _Optional[bool] = ...) -> None: ...

class GetNodeStatusResponse(_message.Message):
    __slots__ = ("num_online", "num_offline", "msg_in", "msg_out", "queue_in", "queue_out", "queue_drop", "queue_unhandled", "num_subscriptions", "num_retained", "matches_local", "matches_remote", "version", "node", "ready", "started_at", "num_queued", "applied", "cordoned", "members", "memory", "listeners", "spooled_bytes", "not_ready_reasons", "autonomy", "copy_missing", "work_held_for", "waits", "rule_warnings", "refused_subscriptions", "full_limits", "follower_lags", "indirect_members", "client_troubles")
    class MembersEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bool
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bool] = ...) -> None: ...
    class SpooledBytesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    class FollowerLagsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _duration_pb2.Duration
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...
    NUM_ONLINE_FIELD_NUMBER: _ClassVar[int]
    NUM_OFFLINE_FIELD_NUMBER: _ClassVar[int]
    MSG_IN_FIELD_NUMBER: _ClassVar[int]
    MSG_OUT_FIELD_NUMBER: _ClassVar[int]
    QUEUE_IN_FIELD_NUMBER: _ClassVar[int]
    QUEUE_OUT_FIELD_NUMBER: _ClassVar[int]
    QUEUE_DROP_FIELD_NUMBER: _ClassVar[int]
    QUEUE_UNHANDLED_FIELD_NUMBER: _ClassVar[int]
    NUM_SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    NUM_RETAINED_FIELD_NUMBER: _ClassVar[int]
    MATCHES_LOCAL_FIELD_NUMBER: _ClassVar[int]
    MATCHES_REMOTE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_FIELD_NUMBER: _ClassVar[int]
    NUM_QUEUED_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    CORDONED_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    LISTENERS_FIELD_NUMBER: _ClassVar[int]
    SPOOLED_BYTES_FIELD_NUMBER: _ClassVar[int]
    NOT_READY_REASONS_FIELD_NUMBER: _ClassVar[int]
    AUTONOMY_FIELD_NUMBER: _ClassVar[int]
    COPY_MISSING_FIELD_NUMBER: _ClassVar[int]
    WORK_HELD_FOR_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    RULE_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    REFUSED_SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    FULL_LIMITS_FIELD_NUMBER: _ClassVar[int]
    FOLLOWER_LAGS_FIELD_NUMBER: _ClassVar[int]
    INDIRECT_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_TROUBLES_FIELD_NUMBER: _ClassVar[int]
    num_online: int
    num_offline: int
    msg_in: int
    msg_out: int
    queue_in: int
    queue_out: int
    queue_drop: int
    queue_unhandled: int
    num_subscriptions: int
    num_retained: int
    matches_local: int
    matches_remote: int
    version: str
    node: str
    ready: bool
    started_at: _timestamp_pb2.Timestamp
    num_queued: int
    applied: int
    cordoned: bool
    members: _containers.ScalarMap[str, bool]
    memory: NodeMemory
    listeners: _containers.RepeatedCompositeFieldContainer[NodeListener]
    spooled_bytes: _containers.ScalarMap[str, int]
    not_ready_reasons: _containers.RepeatedCompositeFieldContainer[NotReadyReason]
    autonomy: Autonomy
    copy_missing: bool
    work_held_for: str
    waits: _containers.RepeatedCompositeFieldContainer[_wait_pb2.Wait]
    rule_warnings: _containers.RepeatedScalarFieldContainer[str]
    refused_subscriptions: _containers.RepeatedCompositeFieldContainer[_subscription_pb2.RefusedSubscription]
    full_limits: _containers.RepeatedCompositeFieldContainer[FullLimit]
    follower_lags: _containers.MessageMap[str, _duration_pb2.Duration]
    indirect_members: _containers.RepeatedScalarFieldContainer[str]
    client_troubles: _containers.RepeatedCompositeFieldContainer[ClientTrouble]
    def __init__(self, num_online: _Optional[int] = ..., num_offline: _Optional[int] = ..., msg_in: _Optional[int] = ..., msg_out: _Optional[int] = ..., queue_in: _Optional[int] = ..., queue_out: _Optional[int] = ..., queue_drop: _Optional[int] = ..., queue_unhandled: _Optional[int] = ..., num_subscriptions: _Optional[int] = ..., num_retained: _Optional[int] = ..., matches_local: _Optional[int] = ..., matches_remote: _Optional[int] = ..., version: _Optional[str] = ..., node: _Optional[str] = ..., ready: _Optional[bool] = ..., started_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., num_queued: _Optional[int] = ..., applied: _Optional[int] = ..., cordoned: _Optional[bool] = ..., members: _Optional[_Mapping[str, bool]] = ..., memory: _Optional[_Union[NodeMemory, _Mapping]] = ..., listeners: _Optional[_Iterable[_Union[NodeListener, _Mapping]]] = ..., spooled_bytes: _Optional[_Mapping[str, int]] = ..., not_ready_reasons: _Optional[_Iterable[_Union[NotReadyReason, _Mapping]]] = ..., autonomy: _Optional[_Union[Autonomy, _Mapping]] = ..., copy_missing: _Optional[bool] = ..., work_held_for: _Optional[str] = ..., waits: _Optional[_Iterable[_Union[_wait_pb2.Wait, _Mapping]]] = ..., rule_warnings: _Optional[_Iterable[str]] = ..., refused_subscriptions: _Optional[_Iterable[_Union[_subscription_pb2.RefusedSubscription, _Mapping]]] = ..., full_limits: _Optional[_Iterable[_Union[FullLimit, _Mapping]]] = ..., follower_lags: _Optional[_Mapping[str, _duration_pb2.Duration]] = ..., indirect_members: _Optional[_Iterable[str]] = ..., client_troubles: _Optional[_Iterable[_Union[ClientTrouble, _Mapping]]] = ...) -> None: ...

class ClientTrouble(_message.Message):
    __slots__ = ("kind", "client_id", "mountpoint", "cause", "count")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        KIND_UNSPECIFIED: _ClassVar[ClientTrouble.Kind]
        KIND_FELL_BEHIND: _ClassVar[ClientTrouble.Kind]
        KIND_LOOPS: _ClassVar[ClientTrouble.Kind]
        KIND_BLOCKS: _ClassVar[ClientTrouble.Kind]
    KIND_UNSPECIFIED: ClientTrouble.Kind
    KIND_FELL_BEHIND: ClientTrouble.Kind
    KIND_LOOPS: ClientTrouble.Kind
    KIND_BLOCKS: ClientTrouble.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    kind: ClientTrouble.Kind
    client_id: str
    mountpoint: str
    cause: str
    count: int
    def __init__(self, kind: _Optional[_Union[ClientTrouble.Kind, str]] = ..., client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., cause: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...

class FullLimit(_message.Message):
    __slots__ = ("kind", "name", "limit", "used", "consumer", "consumed", "mountpoint")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        KIND_UNSPECIFIED: _ClassVar[FullLimit.Kind]
        KIND_RETAINED: _ClassVar[FullLimit.Kind]
        KIND_SESSIONS: _ClassVar[FullLimit.Kind]
        KIND_LISTENER: _ClassVar[FullLimit.Kind]
        KIND_QUOTA: _ClassVar[FullLimit.Kind]
        KIND_SESSION_BACKLOG: _ClassVar[FullLimit.Kind]
        KIND_GROUP_BACKLOG: _ClassVar[FullLimit.Kind]
    KIND_UNSPECIFIED: FullLimit.Kind
    KIND_RETAINED: FullLimit.Kind
    KIND_SESSIONS: FullLimit.Kind
    KIND_LISTENER: FullLimit.Kind
    KIND_QUOTA: FullLimit.Kind
    KIND_SESSION_BACKLOG: FullLimit.Kind
    KIND_GROUP_BACKLOG: FullLimit.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    CONSUMED_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    kind: FullLimit.Kind
    name: str
    limit: int
    used: int
    consumer: str
    consumed: int
    mountpoint: str
    def __init__(self, kind: _Optional[_Union[FullLimit.Kind, str]] = ..., name: _Optional[str] = ..., limit: _Optional[int] = ..., used: _Optional[int] = ..., consumer: _Optional[str] = ..., consumed: _Optional[int] = ..., mountpoint: _Optional[str] = ...) -> None: ...

class NotReadyReason(_message.Message):
    __slots__ = ("code", "text", "help")
    CODE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    HELP_FIELD_NUMBER: _ClassVar[int]
    code: str
    text: str
    help: str
    def __init__(self, code: _Optional[str] = ..., text: _Optional[str] = ..., help: _Optional[str] = ...) -> None: ...

class Autonomy(_message.Message):
    __slots__ = ("obstacles",)
    OBSTACLES_FIELD_NUMBER: _ClassVar[int]
    obstacles: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, obstacles: _Optional[_Iterable[str]] = ...) -> None: ...

class NodeMemory(_message.Message):
    __slots__ = ("budget", "used", "queues", "incoming", "links", "store", "routes", "other", "groups", "spool", "retained", "sessions", "witness_budget")
    BUDGET_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    QUEUES_FIELD_NUMBER: _ClassVar[int]
    INCOMING_FIELD_NUMBER: _ClassVar[int]
    LINKS_FIELD_NUMBER: _ClassVar[int]
    STORE_FIELD_NUMBER: _ClassVar[int]
    ROUTES_FIELD_NUMBER: _ClassVar[int]
    OTHER_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    SPOOL_FIELD_NUMBER: _ClassVar[int]
    RETAINED_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    WITNESS_BUDGET_FIELD_NUMBER: _ClassVar[int]
    budget: int
    used: int
    queues: int
    incoming: int
    links: int
    store: int
    routes: int
    other: int
    groups: int
    spool: int
    retained: int
    sessions: int
    witness_budget: int
    def __init__(self, budget: _Optional[int] = ..., used: _Optional[int] = ..., queues: _Optional[int] = ..., incoming: _Optional[int] = ..., links: _Optional[int] = ..., store: _Optional[int] = ..., routes: _Optional[int] = ..., other: _Optional[int] = ..., groups: _Optional[int] = ..., spool: _Optional[int] = ..., retained: _Optional[int] = ..., sessions: _Optional[int] = ..., witness_budget: _Optional[int] = ...) -> None: ...

class NodeListener(_message.Message):
    __slots__ = ("type", "state", "address", "port", "mountpoint", "max_connections")
    TYPE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    MAX_CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    type: str
    state: str
    address: str
    port: int
    mountpoint: str
    max_connections: int
    def __init__(self, type: _Optional[str] = ..., state: _Optional[str] = ..., address: _Optional[str] = ..., port: _Optional[int] = ..., mountpoint: _Optional[str] = ..., max_connections: _Optional[int] = ...) -> None: ...

class PingNodeRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class PingNodeResponse(_message.Message):
    __slots__ = ("node", "version", "ready", "time", "clock_step", "clock_step_age")
    NODE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    CLOCK_STEP_FIELD_NUMBER: _ClassVar[int]
    CLOCK_STEP_AGE_FIELD_NUMBER: _ClassVar[int]
    node: str
    version: str
    ready: bool
    time: _timestamp_pb2.Timestamp
    clock_step: _duration_pb2.Duration
    clock_step_age: _duration_pb2.Duration
    def __init__(self, node: _Optional[str] = ..., version: _Optional[str] = ..., ready: _Optional[bool] = ..., time: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., clock_step: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., clock_step_age: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...
