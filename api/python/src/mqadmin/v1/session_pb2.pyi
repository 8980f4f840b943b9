import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from mqadmin.v1 import subscription_pb2 as _subscription_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ImportOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    IMPORT_OUTCOME_UNSPECIFIED: _ClassVar[ImportOutcome]
    IMPORT_OUTCOME_CREATED: _ClassVar[ImportOutcome]
    IMPORT_OUTCOME_UPDATED: _ClassVar[ImportOutcome]
    IMPORT_OUTCOME_UNCHANGED: _ClassVar[ImportOutcome]
    IMPORT_OUTCOME_KEPT: _ClassVar[ImportOutcome]
IMPORT_OUTCOME_UNSPECIFIED: ImportOutcome
IMPORT_OUTCOME_CREATED: ImportOutcome
IMPORT_OUTCOME_UPDATED: ImportOutcome
IMPORT_OUTCOME_UNCHANGED: ImportOutcome
IMPORT_OUTCOME_KEPT: ImportOutcome

class ShowSessionsRequest(_message.Message):
    __slots__ = ("fields", "filters", "limit", "row_timeout", "local_only", "order_by", "page_token", "page_only", "receives")
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    ROW_TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    ORDER_BY_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PAGE_ONLY_FIELD_NUMBER: _ClassVar[int]
    RECEIVES_FIELD_NUMBER: _ClassVar[int]
    fields: _containers.RepeatedScalarFieldContainer[str]
    filters: _containers.RepeatedCompositeFieldContainer[_query_pb2.Filter]
    limit: int
    row_timeout: _duration_pb2.Duration
    local_only: bool
    order_by: _containers.RepeatedCompositeFieldContainer[_query_pb2.Order]
    page_token: str
    page_only: bool
    receives: str
    def __init__(self, fields: _Optional[_Iterable[str]] = ..., filters: _Optional[_Iterable[_Union[_query_pb2.Filter, _Mapping]]] = ..., limit: _Optional[int] = ..., row_timeout: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., local_only: _Optional[bool] = ..., order_by: _Optional[_Iterable[_Union[_query_pb2.Order, _Mapping]]] = ..., page_token: _Optional[str] = ..., page_only: _Optional[bool] = ..., receives: _Optional[str] = ...) -> None: ...

class ShowSessionsResponse(_message.Message):
    __slots__ = ("rows", "summary", "failures")
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    rows: _containers.RepeatedCompositeFieldContainer[SessionRow]
    summary: ShowSessionsSummary
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, rows: _Optional[_Iterable[_Union[SessionRow, _Mapping]]] = ..., summary: _Optional[_Union[ShowSessionsSummary, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class ShowSessionsSummary(_message.Message):
    __slots__ = ("shown", "total", "skipped", "failures", "next_page_token", "before")
    SHOWN_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    shown: int
    total: int
    skipped: int
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    next_page_token: str
    before: int
    def __init__(self, shown: _Optional[int] = ..., total: _Optional[int] = ..., skipped: _Optional[int] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., before: _Optional[int] = ...) -> None: ...

class SessionRow(_message.Message):
    __slots__ = ("node", "mountpoint", "client_id", "queue_pid", "queue_size", "session_pid", "is_offline", "is_online", "statename", "deliver_mode", "offline_messages", "online_messages", "num_sessions", "clean_session", "is_plugin", "queue_started_at", "user", "peer_host", "peer_port", "protocol", "waiting_acks", "session_started_at", "topic", "qos", "rap", "no_local", "msg_ref", "msg_qos", "routing_key", "dup", "payload", "missing_nodes", "offline_since", "offline_reason", "dropped_messages", "listener", "handover_wait", "handover_node", "waiting_acks_bytes", "keep_alive", "session_expiry", "messages_received", "messages_sent", "bytes_received", "bytes_sent", "last_packet_at", "inflight_messages")
    NODE_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    QUEUE_PID_FIELD_NUMBER: _ClassVar[int]
    QUEUE_SIZE_FIELD_NUMBER: _ClassVar[int]
    SESSION_PID_FIELD_NUMBER: _ClassVar[int]
    IS_OFFLINE_FIELD_NUMBER: _ClassVar[int]
    IS_ONLINE_FIELD_NUMBER: _ClassVar[int]
    STATENAME_FIELD_NUMBER: _ClassVar[int]
    DELIVER_MODE_FIELD_NUMBER: _ClassVar[int]
    OFFLINE_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    ONLINE_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    NUM_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    CLEAN_SESSION_FIELD_NUMBER: _ClassVar[int]
    IS_PLUGIN_FIELD_NUMBER: _ClassVar[int]
    QUEUE_STARTED_AT_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    PEER_HOST_FIELD_NUMBER: _ClassVar[int]
    PEER_PORT_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    WAITING_ACKS_FIELD_NUMBER: _ClassVar[int]
    SESSION_STARTED_AT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    RAP_FIELD_NUMBER: _ClassVar[int]
    NO_LOCAL_FIELD_NUMBER: _ClassVar[int]
    MSG_REF_FIELD_NUMBER: _ClassVar[int]
    MSG_QOS_FIELD_NUMBER: _ClassVar[int]
    ROUTING_KEY_FIELD_NUMBER: _ClassVar[int]
    DUP_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODES_FIELD_NUMBER: _ClassVar[int]
    OFFLINE_SINCE_FIELD_NUMBER: _ClassVar[int]
    OFFLINE_REASON_FIELD_NUMBER: _ClassVar[int]
    DROPPED_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    LISTENER_FIELD_NUMBER: _ClassVar[int]
    HANDOVER_WAIT_FIELD_NUMBER: _ClassVar[int]
    HANDOVER_NODE_FIELD_NUMBER: _ClassVar[int]
    WAITING_ACKS_BYTES_FIELD_NUMBER: _ClassVar[int]
    KEEP_ALIVE_FIELD_NUMBER: _ClassVar[int]
    SESSION_EXPIRY_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_RECEIVED_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_SENT_FIELD_NUMBER: _ClassVar[int]
    BYTES_RECEIVED_FIELD_NUMBER: _ClassVar[int]
    BYTES_SENT_FIELD_NUMBER: _ClassVar[int]
    LAST_PACKET_AT_FIELD_NUMBER: _ClassVar[int]
    INFLIGHT_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    node: str
    mountpoint: str
    client_id: str
    queue_pid: str
    queue_size: int
    session_pid: str
    is_offline: bool
    is_online: bool
    statename: str
    deliver_mode: str
    offline_messages: int
    online_messages: int
    num_sessions: int
    clean_session: bool
    is_plugin: bool
    queue_started_at: int
    user: str
    peer_host: str
    peer_port: int
    protocol: int
    waiting_acks: int
    session_started_at: int
    topic: str
    qos: int
    rap: bool
    no_local: bool
    msg_ref: str
    msg_qos: int
    routing_key: str
    dup: bool
    payload: bytes
    missing_nodes: str
    offline_since: int
    offline_reason: str
    dropped_messages: int
    listener: str
    handover_wait: int
    handover_node: str
    waiting_acks_bytes: int
    keep_alive: int
    session_expiry: int
    messages_received: int
    messages_sent: int
    bytes_received: int
    bytes_sent: int
    last_packet_at: int
    inflight_messages: int
    def __init__(self, node: _Optional[str] = ..., mountpoint: _Optional[str] = ..., client_id: _Optional[str] = ..., queue_pid: _Optional[str] = ..., queue_size: _Optional[int] = ..., session_pid: _Optional[str] = ..., is_offline: _Optional[bool] = ..., is_online: _Optional[bool] = ..., statename: _Optional[str] = ..., deliver_mode: _Optional[str] = ..., offline_messages: _Optional[int] = ..., online_messages: _Optional[int] = ..., num_sessions: _Optional[int] = ..., clean_session: _Optional[bool] = ..., is_plugin: _Optional[bool] = ..., queue_started_at: _Optional[int] = ..., user: _Optional[str] = ..., peer_host: _Optional[str] = ..., peer_port: _Optional[int] = ..., protocol: _Optional[int] = ..., waiting_acks: _Optional[int] = ..., session_started_at: _Optional[int] = ..., topic: _Optional[str] = ..., qos: _Optional[int] = ..., rap: _Optional[bool] = ..., no_local: _Optional[bool] = ..., msg_ref: _Optional[str] = ..., msg_qos: _Optional[int] = ..., routing_key: _Optional[str] = ..., dup: _Optional[bool] = ..., payload: _Optional[bytes] = ..., missing_nodes: _Optional[str] = ..., offline_since: _Optional[int] = ..., offline_reason: _Optional[str] = ..., dropped_messages: _Optional[int] = ..., listener: _Optional[str] = ..., handover_wait: _Optional[int] = ..., handover_node: _Optional[str] = ..., waiting_acks_bytes: _Optional[int] = ..., keep_alive: _Optional[int] = ..., session_expiry: _Optional[int] = ..., messages_received: _Optional[int] = ..., messages_sent: _Optional[int] = ..., bytes_received: _Optional[int] = ..., bytes_sent: _Optional[int] = ..., last_packet_at: _Optional[int] = ..., inflight_messages: _Optional[int] = ...) -> None: ...

class DisconnectSessionRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "cleanup", "local_only", "dry_run", "mark")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    CLEANUP_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    cleanup: bool
    local_only: bool
    dry_run: bool
    mark: str
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., cleanup: _Optional[bool] = ..., local_only: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., mark: _Optional[str] = ...) -> None: ...

class DisconnectSessionResponse(_message.Message):
    __slots__ = ("disconnected", "cleaned", "node", "deleted_jobs", "deleted_messages")
    DISCONNECTED_FIELD_NUMBER: _ClassVar[int]
    CLEANED_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    DELETED_JOBS_FIELD_NUMBER: _ClassVar[int]
    DELETED_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    disconnected: bool
    cleaned: bool
    node: str
    deleted_jobs: int
    deleted_messages: int
    def __init__(self, disconnected: _Optional[bool] = ..., cleaned: _Optional[bool] = ..., node: _Optional[str] = ..., deleted_jobs: _Optional[int] = ..., deleted_messages: _Optional[int] = ...) -> None: ...

class DisconnectSessionsRequest(_message.Message):
    __slots__ = ("client_ids", "count", "exclude_client_ids", "nodes", "mountpoint", "cleanup", "local_only", "validate_only")
    CLIENT_IDS_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    EXCLUDE_CLIENT_IDS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    CLEANUP_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    client_ids: _containers.RepeatedScalarFieldContainer[str]
    count: int
    exclude_client_ids: _containers.RepeatedScalarFieldContainer[str]
    nodes: _containers.RepeatedScalarFieldContainer[str]
    mountpoint: str
    cleanup: bool
    local_only: bool
    validate_only: bool
    def __init__(self, client_ids: _Optional[_Iterable[str]] = ..., count: _Optional[int] = ..., exclude_client_ids: _Optional[_Iterable[str]] = ..., nodes: _Optional[_Iterable[str]] = ..., mountpoint: _Optional[str] = ..., cleanup: _Optional[bool] = ..., local_only: _Optional[bool] = ..., validate_only: _Optional[bool] = ...) -> None: ...

class DisconnectSessionsResponse(_message.Message):
    __slots__ = ("progress", "result", "failures")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    progress: DisconnectProgress
    result: DisconnectResult
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, progress: _Optional[_Union[DisconnectProgress, _Mapping]] = ..., result: _Optional[_Union[DisconnectResult, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class DisconnectProgress(_message.Message):
    __slots__ = ("done", "total")
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    done: int
    total: int
    def __init__(self, done: _Optional[int] = ..., total: _Optional[int] = ...) -> None: ...

class DisconnectResult(_message.Message):
    __slots__ = ("disconnected", "cleaned", "unknown_client_ids", "failed", "failures", "deleted_jobs")
    DISCONNECTED_FIELD_NUMBER: _ClassVar[int]
    CLEANED_FIELD_NUMBER: _ClassVar[int]
    UNKNOWN_CLIENT_IDS_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    DELETED_JOBS_FIELD_NUMBER: _ClassVar[int]
    disconnected: int
    cleaned: int
    unknown_client_ids: _containers.RepeatedScalarFieldContainer[str]
    failed: int
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    deleted_jobs: int
    def __init__(self, disconnected: _Optional[int] = ..., cleaned: _Optional[int] = ..., unknown_client_ids: _Optional[_Iterable[str]] = ..., failed: _Optional[int] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., deleted_jobs: _Optional[int] = ...) -> None: ...

class SubscribeSessionRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "topic", "qos", "local_only", "dry_run")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    topic: str
    qos: int
    local_only: bool
    dry_run: bool
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., topic: _Optional[str] = ..., qos: _Optional[int] = ..., local_only: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class SubscribeSessionResponse(_message.Message):
    __slots__ = ("existed", "effect")
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    existed: bool
    effect: _effect_pb2.Effect
    def __init__(self, existed: _Optional[bool] = ..., effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class UnsubscribeSessionRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "topic", "plugin", "local_only", "dry_run")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    topic: str
    plugin: bool
    local_only: bool
    dry_run: bool
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., topic: _Optional[str] = ..., plugin: _Optional[bool] = ..., local_only: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class UnsubscribeSessionResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ReauthorizeSessionRequest(_message.Message):
    __slots__ = ("username", "client_id", "mountpoint", "local_only", "dry_run")
    USERNAME_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    username: str
    client_id: str
    mountpoint: str
    local_only: bool
    dry_run: bool
    def __init__(self, username: _Optional[str] = ..., client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., local_only: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class ReauthorizeSessionResponse(_message.Message):
    __slots__ = ("removed", "replaced", "deleted_jobs")
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    DELETED_JOBS_FIELD_NUMBER: _ClassVar[int]
    removed: _containers.RepeatedScalarFieldContainer[str]
    replaced: _containers.RepeatedScalarFieldContainer[str]
    deleted_jobs: int
    def __init__(self, removed: _Optional[_Iterable[str]] = ..., replaced: _Optional[_Iterable[str]] = ..., deleted_jobs: _Optional[int] = ...) -> None: ...

class HandOverSessionRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "user", "dry_run")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    user: str
    dry_run: bool
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., user: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class HandOverSessionResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ImportSessionRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "subscriptions", "validate_only", "local_only")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    subscriptions: _containers.RepeatedCompositeFieldContainer[ImportedSubscription]
    validate_only: bool
    local_only: bool
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., subscriptions: _Optional[_Iterable[_Union[ImportedSubscription, _Mapping]]] = ..., validate_only: _Optional[bool] = ..., local_only: _Optional[bool] = ...) -> None: ...

class ImportedSubscription(_message.Message):
    __slots__ = ("topic", "qos", "no_local", "retain_as_published")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    NO_LOCAL_FIELD_NUMBER: _ClassVar[int]
    RETAIN_AS_PUBLISHED_FIELD_NUMBER: _ClassVar[int]
    topic: str
    qos: int
    no_local: bool
    retain_as_published: bool
    def __init__(self, topic: _Optional[str] = ..., qos: _Optional[int] = ..., no_local: _Optional[bool] = ..., retain_as_published: _Optional[bool] = ...) -> None: ...

class ImportSessionResponse(_message.Message):
    __slots__ = ("outcome", "node", "refused_subscriptions")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    REFUSED_SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    outcome: ImportOutcome
    node: str
    refused_subscriptions: _containers.RepeatedCompositeFieldContainer[_subscription_pb2.RefusedSubscription]
    def __init__(self, outcome: _Optional[_Union[ImportOutcome, str]] = ..., node: _Optional[str] = ..., refused_subscriptions: _Optional[_Iterable[_Union[_subscription_pb2.RefusedSubscription, _Mapping]]] = ...) -> None: ...
