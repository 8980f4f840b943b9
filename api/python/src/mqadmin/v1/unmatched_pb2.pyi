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

class TopicDifference(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TOPIC_DIFFERENCE_UNSPECIFIED: _ClassVar[TopicDifference]
    TOPIC_DIFFERENCE_NONE: _ClassVar[TopicDifference]
    TOPIC_DIFFERENCE_CASE: _ClassVar[TopicDifference]
    TOPIC_DIFFERENCE_SLASH: _ClassVar[TopicDifference]
    TOPIC_DIFFERENCE_CASE_AND_SLASH: _ClassVar[TopicDifference]
TOPIC_DIFFERENCE_UNSPECIFIED: TopicDifference
TOPIC_DIFFERENCE_NONE: TopicDifference
TOPIC_DIFFERENCE_CASE: TopicDifference
TOPIC_DIFFERENCE_SLASH: TopicDifference
TOPIC_DIFFERENCE_CASE_AND_SLASH: TopicDifference

class ShowUnmatchedRequest(_message.Message):
    __slots__ = ("limit", "local_only", "counts_only")
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    COUNTS_ONLY_FIELD_NUMBER: _ClassVar[int]
    limit: int
    local_only: bool
    counts_only: bool
    def __init__(self, limit: _Optional[int] = ..., local_only: _Optional[bool] = ..., counts_only: _Optional[bool] = ...) -> None: ...

class ShowUnmatchedResponse(_message.Message):
    __slots__ = ("topics", "total", "since", "truncated", "missing_nodes", "outdated_nodes", "failures")
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODES_FIELD_NUMBER: _ClassVar[int]
    OUTDATED_NODES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[UnmatchedTopic]
    total: int
    since: _timestamp_pb2.Timestamp
    truncated: bool
    missing_nodes: _containers.RepeatedScalarFieldContainer[str]
    outdated_nodes: _containers.RepeatedScalarFieldContainer[str]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, topics: _Optional[_Iterable[_Union[UnmatchedTopic, _Mapping]]] = ..., total: _Optional[int] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., truncated: _Optional[bool] = ..., missing_nodes: _Optional[_Iterable[str]] = ..., outdated_nodes: _Optional[_Iterable[str]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class UnmatchedTopic(_message.Message):
    __slots__ = ("topic", "mountpoint", "messages", "approximate", "last", "client_id", "similar")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    APPROXIMATE_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    SIMILAR_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    messages: int
    approximate: bool
    last: _timestamp_pb2.Timestamp
    client_id: str
    similar: SimilarSubscription
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., messages: _Optional[int] = ..., approximate: _Optional[bool] = ..., last: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., client_id: _Optional[str] = ..., similar: _Optional[_Union[SimilarSubscription, _Mapping]] = ...) -> None: ...

class SimilarSubscription(_message.Message):
    __slots__ = ("filter", "group", "difference")
    FILTER_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCE_FIELD_NUMBER: _ClassVar[int]
    filter: str
    group: str
    difference: TopicDifference
    def __init__(self, filter: _Optional[str] = ..., group: _Optional[str] = ..., difference: _Optional[_Union[TopicDifference, str]] = ...) -> None: ...
