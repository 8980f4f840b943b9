import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ProfileKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PROFILE_KIND_UNSPECIFIED: _ClassVar[ProfileKind]
    PROFILE_KIND_CPU: _ClassVar[ProfileKind]
    PROFILE_KIND_HEAP: _ClassVar[ProfileKind]
    PROFILE_KIND_GOROUTINES: _ClassVar[ProfileKind]
PROFILE_KIND_UNSPECIFIED: ProfileKind
PROFILE_KIND_CPU: ProfileKind
PROFILE_KIND_HEAP: ProfileKind
PROFILE_KIND_GOROUTINES: ProfileKind

class ProfileNodeRequest(_message.Message):
    __slots__ = ("kind", "duration")
    KIND_FIELD_NUMBER: _ClassVar[int]
    DURATION_FIELD_NUMBER: _ClassVar[int]
    kind: ProfileKind
    duration: _duration_pb2.Duration
    def __init__(self, kind: _Optional[_Union[ProfileKind, str]] = ..., duration: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class ProfileNodeResponse(_message.Message):
    __slots__ = ("data",)
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    def __init__(self, data: _Optional[bytes] = ...) -> None: ...

class ReportNodeRequest(_message.Message):
    __slots__ = ("cpu_duration",)
    CPU_DURATION_FIELD_NUMBER: _ClassVar[int]
    cpu_duration: _duration_pb2.Duration
    def __init__(self, cpu_duration: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class ReportNodeResponse(_message.Message):
    __slots__ = ("data",)
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    def __init__(self, data: _Optional[bytes] = ...) -> None: ...
