from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from mqadmin.v1 import session_pb2 as _session_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowRetainedRequest(_message.Message):
    __slots__ = ("fields", "filters", "limit", "order_by", "page_token", "topic_filter")
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    ORDER_BY_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FILTER_FIELD_NUMBER: _ClassVar[int]
    fields: _containers.RepeatedScalarFieldContainer[str]
    filters: _containers.RepeatedCompositeFieldContainer[_query_pb2.Filter]
    limit: int
    order_by: _containers.RepeatedCompositeFieldContainer[_query_pb2.Order]
    page_token: str
    topic_filter: str
    def __init__(self, fields: _Optional[_Iterable[str]] = ..., filters: _Optional[_Iterable[_Union[_query_pb2.Filter, _Mapping]]] = ..., limit: _Optional[int] = ..., order_by: _Optional[_Iterable[_Union[_query_pb2.Order, _Mapping]]] = ..., page_token: _Optional[str] = ..., topic_filter: _Optional[str] = ...) -> None: ...

class ShowRetainedResponse(_message.Message):
    __slots__ = ("rows", "summary")
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    rows: _containers.RepeatedCompositeFieldContainer[RetainedRow]
    summary: ShowRetainedSummary
    def __init__(self, rows: _Optional[_Iterable[_Union[RetainedRow, _Mapping]]] = ..., summary: _Optional[_Union[ShowRetainedSummary, _Mapping]] = ...) -> None: ...

class ShowRetainedSummary(_message.Message):
    __slots__ = ("shown", "total", "expired", "next_page_token", "before")
    SHOWN_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    shown: int
    total: int
    expired: int
    next_page_token: str
    before: int
    def __init__(self, shown: _Optional[int] = ..., total: _Optional[int] = ..., expired: _Optional[int] = ..., next_page_token: _Optional[str] = ..., before: _Optional[int] = ...) -> None: ...

class RetainedRow(_message.Message):
    __slots__ = ("payload", "topic", "mountpoint", "qos", "payload_size", "publisher", "expires_at", "stored_at")
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_SIZE_FIELD_NUMBER: _ClassVar[int]
    PUBLISHER_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    STORED_AT_FIELD_NUMBER: _ClassVar[int]
    payload: bytes
    topic: str
    mountpoint: str
    qos: int
    payload_size: int
    publisher: str
    expires_at: int
    stored_at: int
    def __init__(self, payload: _Optional[bytes] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., qos: _Optional[int] = ..., payload_size: _Optional[int] = ..., publisher: _Optional[str] = ..., expires_at: _Optional[int] = ..., stored_at: _Optional[int] = ...) -> None: ...

class DeleteRetainedRequest(_message.Message):
    __slots__ = ("topic", "mountpoint", "validate_only")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    validate_only: bool
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., validate_only: _Optional[bool] = ...) -> None: ...

class DeleteRetainedResponse(_message.Message):
    __slots__ = ("deleted",)
    DELETED_FIELD_NUMBER: _ClassVar[int]
    deleted: int
    def __init__(self, deleted: _Optional[int] = ...) -> None: ...

class DeleteExpiredRetainedRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class DeleteExpiredRetainedResponse(_message.Message):
    __slots__ = ("expired",)
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    expired: int
    def __init__(self, expired: _Optional[int] = ...) -> None: ...

class ImportRetainedRequest(_message.Message):
    __slots__ = ("topic", "mountpoint", "payload", "qos", "expiry", "properties", "validate_only")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    EXPIRY_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    payload: bytes
    qos: int
    expiry: int
    properties: MessageProperties
    validate_only: bool
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., payload: _Optional[bytes] = ..., qos: _Optional[int] = ..., expiry: _Optional[int] = ..., properties: _Optional[_Union[MessageProperties, _Mapping]] = ..., validate_only: _Optional[bool] = ...) -> None: ...

class MessageProperties(_message.Message):
    __slots__ = ("payload_format", "content_type", "response_topic", "correlation_data", "user_properties")
    PAYLOAD_FORMAT_FIELD_NUMBER: _ClassVar[int]
    CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_DATA_FIELD_NUMBER: _ClassVar[int]
    USER_PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    payload_format: int
    content_type: str
    response_topic: str
    correlation_data: bytes
    user_properties: _containers.RepeatedCompositeFieldContainer[UserProperty]
    def __init__(self, payload_format: _Optional[int] = ..., content_type: _Optional[str] = ..., response_topic: _Optional[str] = ..., correlation_data: _Optional[bytes] = ..., user_properties: _Optional[_Iterable[_Union[UserProperty, _Mapping]]] = ...) -> None: ...

class UserProperty(_message.Message):
    __slots__ = ("name", "value")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    value: str
    def __init__(self, name: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class ImportRetainedResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: _session_pb2.ImportOutcome
    def __init__(self, outcome: _Optional[_Union[_session_pb2.ImportOutcome, str]] = ...) -> None: ...
