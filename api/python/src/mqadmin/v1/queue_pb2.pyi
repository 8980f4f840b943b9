from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from mqadmin.v1 import retain_pb2 as _retain_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowQueueRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "fields", "filters", "limit", "order_by", "page_token", "local_only", "with_mark")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    ORDER_BY_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    WITH_MARK_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    fields: _containers.RepeatedScalarFieldContainer[str]
    filters: _containers.RepeatedCompositeFieldContainer[_query_pb2.Filter]
    limit: int
    order_by: _containers.RepeatedCompositeFieldContainer[_query_pb2.Order]
    page_token: str
    local_only: bool
    with_mark: bool
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., fields: _Optional[_Iterable[str]] = ..., filters: _Optional[_Iterable[_Union[_query_pb2.Filter, _Mapping]]] = ..., limit: _Optional[int] = ..., order_by: _Optional[_Iterable[_Union[_query_pb2.Order, _Mapping]]] = ..., page_token: _Optional[str] = ..., local_only: _Optional[bool] = ..., with_mark: _Optional[bool] = ...) -> None: ...

class ShowQueueResponse(_message.Message):
    __slots__ = ("rows", "summary")
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    rows: _containers.RepeatedCompositeFieldContainer[QueueRow]
    summary: ShowQueueSummary
    def __init__(self, rows: _Optional[_Iterable[_Union[QueueRow, _Mapping]]] = ..., summary: _Optional[_Union[ShowQueueSummary, _Mapping]] = ...) -> None: ...

class ShowQueueSummary(_message.Message):
    __slots__ = ("shown", "total", "next_page_token", "before", "mark")
    SHOWN_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    shown: int
    total: int
    next_page_token: str
    before: int
    mark: str
    def __init__(self, shown: _Optional[int] = ..., total: _Optional[int] = ..., next_page_token: _Optional[str] = ..., before: _Optional[int] = ..., mark: _Optional[str] = ...) -> None: ...

class QueueRow(_message.Message):
    __slots__ = ("client_id", "mountpoint", "position", "state", "qos", "topic", "payload", "payload_size", "publisher", "retain", "expires_at", "position_str", "queued_at")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_SIZE_FIELD_NUMBER: _ClassVar[int]
    PUBLISHER_FIELD_NUMBER: _ClassVar[int]
    RETAIN_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    POSITION_STR_FIELD_NUMBER: _ClassVar[int]
    QUEUED_AT_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    position: int
    state: str
    qos: int
    topic: str
    payload: bytes
    payload_size: int
    publisher: str
    retain: bool
    expires_at: int
    position_str: str
    queued_at: int
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., position: _Optional[int] = ..., state: _Optional[str] = ..., qos: _Optional[int] = ..., topic: _Optional[str] = ..., payload: _Optional[bytes] = ..., payload_size: _Optional[int] = ..., publisher: _Optional[str] = ..., retain: _Optional[bool] = ..., expires_at: _Optional[int] = ..., position_str: _Optional[str] = ..., queued_at: _Optional[int] = ...) -> None: ...

class PurgeQueueRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "local_only", "dry_run", "mark")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    local_only: bool
    dry_run: bool
    mark: str
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., local_only: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., mark: _Optional[str] = ...) -> None: ...

class PurgeQueueResponse(_message.Message):
    __slots__ = ("deleted",)
    DELETED_FIELD_NUMBER: _ClassVar[int]
    deleted: int
    def __init__(self, deleted: _Optional[int] = ...) -> None: ...

class DeleteQueuedMessageRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "position", "dry_run", "local_only")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    position: int
    dry_run: bool
    local_only: bool
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., position: _Optional[int] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ...) -> None: ...

class DeleteQueuedMessageResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ImportQueueRequest(_message.Message):
    __slots__ = ("client_id", "mountpoint", "packets", "payload_part")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    PACKETS_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_PART_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    mountpoint: str
    packets: _containers.RepeatedCompositeFieldContainer[ImportedPacket]
    payload_part: bytes
    def __init__(self, client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ..., packets: _Optional[_Iterable[_Union[ImportedPacket, _Mapping]]] = ..., payload_part: _Optional[bytes] = ...) -> None: ...

class ImportedPacket(_message.Message):
    __slots__ = ("packet_id", "pubrel", "topic", "payload", "qos", "dup", "retain", "expiry", "properties", "subscription_ids", "renumbered")
    PACKET_ID_FIELD_NUMBER: _ClassVar[int]
    PUBREL_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    DUP_FIELD_NUMBER: _ClassVar[int]
    RETAIN_FIELD_NUMBER: _ClassVar[int]
    EXPIRY_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIPTION_IDS_FIELD_NUMBER: _ClassVar[int]
    RENUMBERED_FIELD_NUMBER: _ClassVar[int]
    packet_id: int
    pubrel: bool
    topic: str
    payload: bytes
    qos: int
    dup: bool
    retain: bool
    expiry: int
    properties: _retain_pb2.MessageProperties
    subscription_ids: _containers.RepeatedScalarFieldContainer[int]
    renumbered: bool
    def __init__(self, packet_id: _Optional[int] = ..., pubrel: _Optional[bool] = ..., topic: _Optional[str] = ..., payload: _Optional[bytes] = ..., qos: _Optional[int] = ..., dup: _Optional[bool] = ..., retain: _Optional[bool] = ..., expiry: _Optional[int] = ..., properties: _Optional[_Union[_retain_pb2.MessageProperties, _Mapping]] = ..., subscription_ids: _Optional[_Iterable[int]] = ..., renumbered: _Optional[bool] = ...) -> None: ...

class ImportQueueResponse(_message.Message):
    __slots__ = ("created", "unchanged")
    CREATED_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    created: int
    unchanged: int
    def __init__(self, created: _Optional[int] = ..., unchanged: _Optional[int] = ...) -> None: ...
