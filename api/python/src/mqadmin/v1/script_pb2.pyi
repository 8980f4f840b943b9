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

class ShowScriptsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ScriptHook(_message.Message):
    __slots__ = ("hook", "mean")
    HOOK_FIELD_NUMBER: _ClassVar[int]
    MEAN_FIELD_NUMBER: _ClassVar[int]
    hook: str
    mean: _duration_pb2.Duration
    def __init__(self, hook: _Optional[str] = ..., mean: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class Script(_message.Message):
    __slots__ = ("path", "hooks")
    PATH_FIELD_NUMBER: _ClassVar[int]
    HOOKS_FIELD_NUMBER: _ClassVar[int]
    path: str
    hooks: _containers.RepeatedCompositeFieldContainer[ScriptHook]
    def __init__(self, path: _Optional[str] = ..., hooks: _Optional[_Iterable[_Union[ScriptHook, _Mapping]]] = ...) -> None: ...

class ShowScriptsResponse(_message.Message):
    __slots__ = ("scripts",)
    SCRIPTS_FIELD_NUMBER: _ClassVar[int]
    scripts: _containers.RepeatedCompositeFieldContainer[Script]
    def __init__(self, scripts: _Optional[_Iterable[_Union[Script, _Mapping]]] = ...) -> None: ...

class LoadScriptRequest(_message.Message):
    __slots__ = ("path", "dry_run")
    PATH_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    path: str
    dry_run: bool
    def __init__(self, path: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class LoadScriptResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ReloadScriptRequest(_message.Message):
    __slots__ = ("path", "dry_run")
    PATH_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    path: str
    dry_run: bool
    def __init__(self, path: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class ReloadScriptResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class UnloadScriptRequest(_message.Message):
    __slots__ = ("path", "dry_run")
    PATH_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    path: str
    dry_run: bool
    def __init__(self, path: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class UnloadScriptResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...
