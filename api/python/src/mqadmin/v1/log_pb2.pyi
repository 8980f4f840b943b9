from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowLoggersRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class LogHandler(_message.Message):
    __slots__ = ("logger", "level", "type", "file")
    LOGGER_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    logger: str
    level: str
    type: str
    file: str
    def __init__(self, logger: _Optional[str] = ..., level: _Optional[str] = ..., type: _Optional[str] = ..., file: _Optional[str] = ...) -> None: ...

class ShowLoggersResponse(_message.Message):
    __slots__ = ("loggers",)
    LOGGERS_FIELD_NUMBER: _ClassVar[int]
    loggers: _containers.RepeatedCompositeFieldContainer[LogHandler]
    def __init__(self, loggers: _Optional[_Iterable[_Union[LogHandler, _Mapping]]] = ...) -> None: ...

class SetLogLevelRequest(_message.Message):
    __slots__ = ("logger", "level", "dry_run")
    LOGGER_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    logger: str
    level: str
    dry_run: bool
    def __init__(self, logger: _Optional[str] = ..., level: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class SetLogLevelResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...
