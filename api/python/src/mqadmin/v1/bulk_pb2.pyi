import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CloseAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CLOSE_ACTION_UNSPECIFIED: _ClassVar[CloseAction]
    CLOSE_ACTION_DISCONNECT: _ClassVar[CloseAction]
    CLOSE_ACTION_DELETE_OFFLINE: _ClassVar[CloseAction]
    CLOSE_ACTION_DISCONNECT_AND_DELETE: _ClassVar[CloseAction]
CLOSE_ACTION_UNSPECIFIED: CloseAction
CLOSE_ACTION_DISCONNECT: CloseAction
CLOSE_ACTION_DELETE_OFFLINE: CloseAction
CLOSE_ACTION_DISCONNECT_AND_DELETE: CloseAction

class CloseSessionsRequest(_message.Message):
    __slots__ = ("action", "filters", "client_ids", "offline_for", "rate", "dry_run", "local_only")
    ACTION_FIELD_NUMBER: _ClassVar[int]
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_IDS_FIELD_NUMBER: _ClassVar[int]
    OFFLINE_FOR_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    action: CloseAction
    filters: _containers.RepeatedCompositeFieldContainer[_query_pb2.Filter]
    client_ids: _containers.RepeatedScalarFieldContainer[str]
    offline_for: _duration_pb2.Duration
    rate: int
    dry_run: bool
    local_only: bool
    def __init__(self, action: _Optional[_Union[CloseAction, str]] = ..., filters: _Optional[_Iterable[_Union[_query_pb2.Filter, _Mapping]]] = ..., client_ids: _Optional[_Iterable[str]] = ..., offline_for: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., rate: _Optional[int] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ...) -> None: ...

class CloseSessionsResponse(_message.Message):
    __slots__ = ("progress", "result", "failures")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    progress: JobProgress
    result: CloseSessionsResult
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, progress: _Optional[_Union[JobProgress, _Mapping]] = ..., result: _Optional[_Union[CloseSessionsResult, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class JobProgress(_message.Message):
    __slots__ = ("done", "total")
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    done: int
    total: int
    def __init__(self, done: _Optional[int] = ..., total: _Optional[int] = ...) -> None: ...

class CloseSessionsResult(_message.Message):
    __slots__ = ("disconnected", "deleted", "deleted_messages", "skipped", "failures", "dry_run", "deleted_jobs", "departures")
    DISCONNECTED_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    DELETED_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    DELETED_JOBS_FIELD_NUMBER: _ClassVar[int]
    DEPARTURES_FIELD_NUMBER: _ClassVar[int]
    disconnected: int
    deleted: int
    deleted_messages: int
    skipped: int
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    dry_run: bool
    deleted_jobs: int
    departures: _containers.RepeatedCompositeFieldContainer[GroupDeparture]
    def __init__(self, disconnected: _Optional[int] = ..., deleted: _Optional[int] = ..., deleted_messages: _Optional[int] = ..., skipped: _Optional[int] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., dry_run: _Optional[bool] = ..., deleted_jobs: _Optional[int] = ..., departures: _Optional[_Iterable[_Union[GroupDeparture, _Mapping]]] = ...) -> None: ...

class GroupDeparture(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "members")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    members: int
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., members: _Optional[int] = ...) -> None: ...
