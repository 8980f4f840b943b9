import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import unmatched_pb2 as _unmatched_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TraceDirection(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TRACE_DIRECTION_UNSPECIFIED: _ClassVar[TraceDirection]
    TRACE_DIRECTION_RECEIVED: _ClassVar[TraceDirection]
    TRACE_DIRECTION_SENT: _ClassVar[TraceDirection]

class MessageFate(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MESSAGE_FATE_UNSPECIFIED: _ClassVar[MessageFate]
    MESSAGE_FATE_ROUTED: _ClassVar[MessageFate]
    MESSAGE_FATE_UNMATCHED: _ClassVar[MessageFate]
    MESSAGE_FATE_DENIED: _ClassVar[MessageFate]
    MESSAGE_FATE_REFUSED: _ClassVar[MessageFate]
    MESSAGE_FATE_WAITING: _ClassVar[MessageFate]
    MESSAGE_FATE_DELAYED: _ClassVar[MessageFate]
    MESSAGE_FATE_REPEATED: _ClassVar[MessageFate]
    MESSAGE_FATE_CONSUMED: _ClassVar[MessageFate]
    MESSAGE_FATE_ARRIVED: _ClassVar[MessageFate]
    MESSAGE_FATE_LOST: _ClassVar[MessageFate]
    MESSAGE_FATE_ANSWERED: _ClassVar[MessageFate]

class RetainOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RETAIN_OUTCOME_UNSPECIFIED: _ClassVar[RetainOutcome]
    RETAIN_OUTCOME_STORED: _ClassVar[RetainOutcome]
    RETAIN_OUTCOME_DELETED: _ClassVar[RetainOutcome]
    RETAIN_OUTCOME_FAILED: _ClassVar[RetainOutcome]

class ReceiverKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RECEIVER_KIND_UNSPECIFIED: _ClassVar[ReceiverKind]
    RECEIVER_KIND_SESSION: _ClassVar[ReceiverKind]
    RECEIVER_KIND_GROUP: _ClassVar[ReceiverKind]
    RECEIVER_KIND_SINK: _ClassVar[ReceiverKind]
    RECEIVER_KIND_BRIDGE: _ClassVar[ReceiverKind]
    RECEIVER_KIND_NODE: _ClassVar[ReceiverKind]

class ReceiverState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RECEIVER_STATE_UNSPECIFIED: _ClassVar[ReceiverState]
    RECEIVER_STATE_ONLINE: _ClassVar[ReceiverState]
    RECEIVER_STATE_OFFLINE: _ClassVar[ReceiverState]
    RECEIVER_STATE_NO_MEMBERS: _ClassVar[ReceiverState]
    RECEIVER_STATE_PAUSED: _ClassVar[ReceiverState]
TRACE_DIRECTION_UNSPECIFIED: TraceDirection
TRACE_DIRECTION_RECEIVED: TraceDirection
TRACE_DIRECTION_SENT: TraceDirection
MESSAGE_FATE_UNSPECIFIED: MessageFate
MESSAGE_FATE_ROUTED: MessageFate
MESSAGE_FATE_UNMATCHED: MessageFate
MESSAGE_FATE_DENIED: MessageFate
MESSAGE_FATE_REFUSED: MessageFate
MESSAGE_FATE_WAITING: MessageFate
MESSAGE_FATE_DELAYED: MessageFate
MESSAGE_FATE_REPEATED: MessageFate
MESSAGE_FATE_CONSUMED: MessageFate
MESSAGE_FATE_ARRIVED: MessageFate
MESSAGE_FATE_LOST: MessageFate
MESSAGE_FATE_ANSWERED: MessageFate
RETAIN_OUTCOME_UNSPECIFIED: RetainOutcome
RETAIN_OUTCOME_STORED: RetainOutcome
RETAIN_OUTCOME_DELETED: RetainOutcome
RETAIN_OUTCOME_FAILED: RetainOutcome
RECEIVER_KIND_UNSPECIFIED: ReceiverKind
RECEIVER_KIND_SESSION: ReceiverKind
RECEIVER_KIND_GROUP: ReceiverKind
RECEIVER_KIND_SINK: ReceiverKind
RECEIVER_KIND_BRIDGE: ReceiverKind
RECEIVER_KIND_NODE: ReceiverKind
RECEIVER_STATE_UNSPECIFIED: ReceiverState
RECEIVER_STATE_ONLINE: ReceiverState
RECEIVER_STATE_OFFLINE: ReceiverState
RECEIVER_STATE_NO_MEMBERS: ReceiverState
RECEIVER_STATE_PAUSED: ReceiverState

class TraceClientRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "rate_max", "rate_interval", "trunc_payload", "local_only")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    RATE_MAX_FIELD_NUMBER: _ClassVar[int]
    RATE_INTERVAL_FIELD_NUMBER: _ClassVar[int]
    TRUNC_PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    rate_max: int
    rate_interval: _duration_pb2.Duration
    trunc_payload: int
    local_only: bool
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., rate_max: _Optional[int] = ..., rate_interval: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., trunc_payload: _Optional[int] = ..., local_only: _Optional[bool] = ...) -> None: ...

class TraceClientResponse(_message.Message):
    __slots__ = ("time", "direction", "connection", "packet", "text", "details", "payload", "payload_cut", "node", "existing")
    TIME_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    CONNECTION_FIELD_NUMBER: _ClassVar[int]
    PACKET_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_CUT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    EXISTING_FIELD_NUMBER: _ClassVar[int]
    time: _timestamp_pb2.Timestamp
    direction: TraceDirection
    connection: str
    packet: str
    text: str
    details: _containers.RepeatedScalarFieldContainer[str]
    payload: bytes
    payload_cut: bool
    node: str
    existing: int
    def __init__(self, time: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., direction: _Optional[_Union[TraceDirection, str]] = ..., connection: _Optional[str] = ..., packet: _Optional[str] = ..., text: _Optional[str] = ..., details: _Optional[_Iterable[str]] = ..., payload: _Optional[bytes] = ..., payload_cut: _Optional[bool] = ..., node: _Optional[str] = ..., existing: _Optional[int] = ...) -> None: ...

class TraceTopicRequest(_message.Message):
    __slots__ = ("topic", "mountpoint", "rate_max", "rate_interval", "trunc_payload", "local_only")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    RATE_MAX_FIELD_NUMBER: _ClassVar[int]
    RATE_INTERVAL_FIELD_NUMBER: _ClassVar[int]
    TRUNC_PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    rate_max: int
    rate_interval: _duration_pb2.Duration
    trunc_payload: int
    local_only: bool
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., rate_max: _Optional[int] = ..., rate_interval: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., trunc_payload: _Optional[int] = ..., local_only: _Optional[bool] = ...) -> None: ...

class TraceTopicResponse(_message.Message):
    __slots__ = ("time", "node", "text", "details", "message", "started", "missing", "outdated")
    TIME_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    STARTED_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    OUTDATED_FIELD_NUMBER: _ClassVar[int]
    time: _timestamp_pb2.Timestamp
    node: str
    text: str
    details: _containers.RepeatedScalarFieldContainer[str]
    message: TracedMessage
    started: bool
    missing: bool
    outdated: bool
    def __init__(self, time: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., node: _Optional[str] = ..., text: _Optional[str] = ..., details: _Optional[_Iterable[str]] = ..., message: _Optional[_Union[TracedMessage, _Mapping]] = ..., started: _Optional[bool] = ..., missing: _Optional[bool] = ..., outdated: _Optional[bool] = ...) -> None: ...

class TracedMessage(_message.Message):
    __slots__ = ("client_id", "user", "address", "topic", "qos", "retain", "will", "payload", "payload_cut", "fate", "reason", "rule", "retained", "receivers", "more_receivers", "similar", "due", "from_node", "job_id")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    RETAIN_FIELD_NUMBER: _ClassVar[int]
    WILL_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_CUT_FIELD_NUMBER: _ClassVar[int]
    FATE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RULE_FIELD_NUMBER: _ClassVar[int]
    RETAINED_FIELD_NUMBER: _ClassVar[int]
    RECEIVERS_FIELD_NUMBER: _ClassVar[int]
    MORE_RECEIVERS_FIELD_NUMBER: _ClassVar[int]
    SIMILAR_FIELD_NUMBER: _ClassVar[int]
    DUE_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    user: str
    address: str
    topic: str
    qos: int
    retain: bool
    will: bool
    payload: bytes
    payload_cut: bool
    fate: MessageFate
    reason: str
    rule: str
    retained: RetainOutcome
    receivers: _containers.RepeatedCompositeFieldContainer[MessageReceiver]
    more_receivers: int
    similar: _unmatched_pb2.SimilarSubscription
    due: _timestamp_pb2.Timestamp
    from_node: str
    job_id: str
    def __init__(self, client_id: _Optional[str] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., topic: _Optional[str] = ..., qos: _Optional[int] = ..., retain: _Optional[bool] = ..., will: _Optional[bool] = ..., payload: _Optional[bytes] = ..., payload_cut: _Optional[bool] = ..., fate: _Optional[_Union[MessageFate, str]] = ..., reason: _Optional[str] = ..., rule: _Optional[str] = ..., retained: _Optional[_Union[RetainOutcome, str]] = ..., receivers: _Optional[_Iterable[_Union[MessageReceiver, _Mapping]]] = ..., more_receivers: _Optional[int] = ..., similar: _Optional[_Union[_unmatched_pb2.SimilarSubscription, _Mapping]] = ..., due: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., from_node: _Optional[str] = ..., job_id: _Optional[str] = ...) -> None: ...

class MessageReceiver(_message.Message):
    __slots__ = ("kind", "name", "filter", "node", "qos", "state")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    kind: ReceiverKind
    name: str
    filter: str
    node: str
    qos: int
    state: ReceiverState
    def __init__(self, kind: _Optional[_Union[ReceiverKind, str]] = ..., name: _Optional[str] = ..., filter: _Optional[str] = ..., node: _Optional[str] = ..., qos: _Optional[int] = ..., state: _Optional[_Union[ReceiverState, str]] = ...) -> None: ...

class StopTracesRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class StopTracesResponse(_message.Message):
    __slots__ = ("stopped",)
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    stopped: int
    def __init__(self, stopped: _Optional[int] = ...) -> None: ...
