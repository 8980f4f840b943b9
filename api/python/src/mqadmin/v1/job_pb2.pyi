import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import group_pb2 as _group_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowJobsRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "id", "job_key", "state", "message_topic", "since", "until", "local_only", "allowed_topics", "limit", "page_token", "count_only")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    JOB_KEY_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    ALLOWED_TOPICS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    COUNT_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    id: str
    job_key: str
    state: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    local_only: bool
    allowed_topics: _containers.RepeatedScalarFieldContainer[str]
    limit: int
    page_token: str
    count_only: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., job_key: _Optional[str] = ..., state: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., local_only: _Optional[bool] = ..., allowed_topics: _Optional[_Iterable[str]] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., count_only: _Optional[bool] = ...) -> None: ...

class ShowJobsResponse(_message.Message):
    __slots__ = ("jobs", "next_page_token", "failures", "total")
    JOBS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[_group_pb2.GroupJob]
    next_page_token: str
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    total: int
    def __init__(self, jobs: _Optional[_Iterable[_Union[_group_pb2.GroupJob, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., total: _Optional[int] = ...) -> None: ...

class CancelJobsRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "id", "job_key", "state", "message_topic", "since", "until", "local_only", "allowed_topics", "dry_run", "is_own_group")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    JOB_KEY_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    ALLOWED_TOPICS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    IS_OWN_GROUP_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    id: str
    job_key: str
    state: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    local_only: bool
    allowed_topics: _containers.RepeatedScalarFieldContainer[str]
    dry_run: bool
    is_own_group: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., job_key: _Optional[str] = ..., state: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., local_only: _Optional[bool] = ..., allowed_topics: _Optional[_Iterable[str]] = ..., dry_run: _Optional[bool] = ..., is_own_group: _Optional[bool] = ...) -> None: ...

class CancelJobsResponse(_message.Message):
    __slots__ = ("effect", "failures", "begun", "attempted", "dead_letters")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    BEGUN_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTED_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    begun: int
    attempted: int
    dead_letters: int
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., begun: _Optional[int] = ..., attempted: _Optional[int] = ..., dead_letters: _Optional[int] = ...) -> None: ...

class RetryJobsRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "id", "job_key", "state", "message_topic", "since", "until", "local_only", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    JOB_KEY_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    id: str
    job_key: str
    state: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    local_only: bool
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., job_key: _Optional[str] = ..., state: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., local_only: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class RetryJobsResponse(_message.Message):
    __slots__ = ("effect", "failures", "begun", "dead_letters", "skipped", "left")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    BEGUN_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    begun: int
    dead_letters: int
    skipped: int
    left: int
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., begun: _Optional[int] = ..., dead_letters: _Optional[int] = ..., skipped: _Optional[int] = ..., left: _Optional[int] = ...) -> None: ...
