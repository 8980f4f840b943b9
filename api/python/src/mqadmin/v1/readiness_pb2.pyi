import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class WaitForClusterRequest(_message.Message):
    __slots__ = ("members", "max_wait")
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    MAX_WAIT_FIELD_NUMBER: _ClassVar[int]
    members: int
    max_wait: _duration_pb2.Duration
    def __init__(self, members: _Optional[int] = ..., max_wait: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class WaitForClusterResponse(_message.Message):
    __slots__ = ("healthy", "problem", "members", "node", "warnings")
    HEALTHY_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    healthy: bool
    problem: str
    members: int
    node: str
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, healthy: _Optional[bool] = ..., problem: _Optional[str] = ..., members: _Optional[int] = ..., node: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class CheckSafeToStopRequest(_message.Message):
    __slots__ = ("max_wait",)
    MAX_WAIT_FIELD_NUMBER: _ClassVar[int]
    max_wait: _duration_pb2.Duration
    def __init__(self, max_wait: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class CheckSafeToStopResponse(_message.Message):
    __slots__ = ("safe_to_stop", "problem", "node", "warnings", "lasting")
    SAFE_TO_STOP_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    LASTING_FIELD_NUMBER: _ClassVar[int]
    safe_to_stop: bool
    problem: str
    node: str
    warnings: _containers.RepeatedScalarFieldContainer[str]
    lasting: bool
    def __init__(self, safe_to_stop: _Optional[bool] = ..., problem: _Optional[str] = ..., node: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ..., lasting: _Optional[bool] = ...) -> None: ...

class ReserveStopRequest(_message.Message):
    __slots__ = ("max_wait", "time_limit", "dry_run")
    MAX_WAIT_FIELD_NUMBER: _ClassVar[int]
    TIME_LIMIT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    max_wait: _duration_pb2.Duration
    time_limit: _duration_pb2.Duration
    dry_run: bool
    def __init__(self, max_wait: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., time_limit: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class ReserveStopResponse(_message.Message):
    __slots__ = ("safe_to_stop", "problem", "node", "effect", "warnings", "lasting")
    SAFE_TO_STOP_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    LASTING_FIELD_NUMBER: _ClassVar[int]
    safe_to_stop: bool
    problem: str
    node: str
    effect: _effect_pb2.Effect
    warnings: _containers.RepeatedScalarFieldContainer[str]
    lasting: bool
    def __init__(self, safe_to_stop: _Optional[bool] = ..., problem: _Optional[str] = ..., node: _Optional[str] = ..., effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., warnings: _Optional[_Iterable[str]] = ..., lasting: _Optional[bool] = ...) -> None: ...
