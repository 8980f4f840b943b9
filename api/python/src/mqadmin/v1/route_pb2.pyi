from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowRoutesRequest(_message.Message):
    __slots__ = ("fields", "filters", "limit", "order_by", "page_token", "include_idle_groups")
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    ORDER_BY_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_IDLE_GROUPS_FIELD_NUMBER: _ClassVar[int]
    fields: _containers.RepeatedScalarFieldContainer[str]
    filters: _containers.RepeatedCompositeFieldContainer[_query_pb2.Filter]
    limit: int
    order_by: _containers.RepeatedCompositeFieldContainer[_query_pb2.Order]
    page_token: str
    include_idle_groups: bool
    def __init__(self, fields: _Optional[_Iterable[str]] = ..., filters: _Optional[_Iterable[_Union[_query_pb2.Filter, _Mapping]]] = ..., limit: _Optional[int] = ..., order_by: _Optional[_Iterable[_Union[_query_pb2.Order, _Mapping]]] = ..., page_token: _Optional[str] = ..., include_idle_groups: _Optional[bool] = ...) -> None: ...

class ShowRoutesResponse(_message.Message):
    __slots__ = ("rows", "summary")
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_FIELD_NUMBER: _ClassVar[int]
    rows: _containers.RepeatedCompositeFieldContainer[RouteRow]
    summary: ShowRoutesSummary
    def __init__(self, rows: _Optional[_Iterable[_Union[RouteRow, _Mapping]]] = ..., summary: _Optional[_Union[ShowRoutesSummary, _Mapping]] = ...) -> None: ...

class ShowRoutesSummary(_message.Message):
    __slots__ = ("shown", "total", "next_page_token", "before")
    SHOWN_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    shown: int
    total: int
    next_page_token: str
    before: int
    def __init__(self, shown: _Optional[int] = ..., total: _Optional[int] = ..., next_page_token: _Optional[str] = ..., before: _Optional[int] = ...) -> None: ...

class RouteRow(_message.Message):
    __slots__ = ("topic", "node", "mountpoint", "group")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    topic: str
    node: str
    mountpoint: str
    group: str
    def __init__(self, topic: _Optional[str] = ..., node: _Optional[str] = ..., mountpoint: _Optional[str] = ..., group: _Optional[str] = ...) -> None: ...
