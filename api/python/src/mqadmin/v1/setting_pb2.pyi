from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SettingOrigin(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SETTING_ORIGIN_UNSPECIFIED: _ClassVar[SettingOrigin]
    SETTING_ORIGIN_DEFAULT: _ClassVar[SettingOrigin]
    SETTING_ORIGIN_FILE: _ClassVar[SettingOrigin]
    SETTING_ORIGIN_ENVIRONMENT: _ClassVar[SettingOrigin]
    SETTING_ORIGIN_FLAG: _ClassVar[SettingOrigin]
    SETTING_ORIGIN_SET: _ClassVar[SettingOrigin]
    SETTING_ORIGIN_SET_ALL: _ClassVar[SettingOrigin]
SETTING_ORIGIN_UNSPECIFIED: SettingOrigin
SETTING_ORIGIN_DEFAULT: SettingOrigin
SETTING_ORIGIN_FILE: SettingOrigin
SETTING_ORIGIN_ENVIRONMENT: SettingOrigin
SETTING_ORIGIN_FLAG: SettingOrigin
SETTING_ORIGIN_SET: SettingOrigin
SETTING_ORIGIN_SET_ALL: SettingOrigin

class SettingChange(_message.Message):
    __slots__ = ("key", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: str
    value: str
    def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class SetSettingsRequest(_message.Message):
    __slots__ = ("changes", "node", "all", "validate_only", "everywhere")
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    EVERYWHERE_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[SettingChange]
    node: str
    all: bool
    validate_only: bool
    everywhere: bool
    def __init__(self, changes: _Optional[_Iterable[_Union[SettingChange, _Mapping]]] = ..., node: _Optional[str] = ..., all: _Optional[bool] = ..., validate_only: _Optional[bool] = ..., everywhere: _Optional[bool] = ...) -> None: ...

class SettingChanged(_message.Message):
    __slots__ = ("key", "value", "former", "new_connections_only", "warning", "origin", "unchanged", "caution")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    FORMER_FIELD_NUMBER: _ClassVar[int]
    NEW_CONNECTIONS_ONLY_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    CAUTION_FIELD_NUMBER: _ClassVar[int]
    key: str
    value: str
    former: str
    new_connections_only: bool
    warning: str
    origin: str
    unchanged: bool
    caution: str
    def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ..., former: _Optional[str] = ..., new_connections_only: _Optional[bool] = ..., warning: _Optional[str] = ..., origin: _Optional[str] = ..., unchanged: _Optional[bool] = ..., caution: _Optional[str] = ...) -> None: ...

class NodeSettingsChanged(_message.Message):
    __slots__ = ("node", "changes", "error", "unreachable")
    NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_FIELD_NUMBER: _ClassVar[int]
    node: str
    changes: _containers.RepeatedCompositeFieldContainer[SettingChanged]
    error: str
    unreachable: bool
    def __init__(self, node: _Optional[str] = ..., changes: _Optional[_Iterable[_Union[SettingChanged, _Mapping]]] = ..., error: _Optional[str] = ..., unreachable: _Optional[bool] = ...) -> None: ...

class SetSettingsResponse(_message.Message):
    __slots__ = ("nodes", "failures")
    NODES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[NodeSettingsChanged]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, nodes: _Optional[_Iterable[_Union[NodeSettingsChanged, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class ResetSettingsRequest(_message.Message):
    __slots__ = ("app", "key", "local", "node", "all", "dry_run")
    APP_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LOCAL_FIELD_NUMBER: _ClassVar[int]
    GLOBAL_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    app: str
    key: str
    local: bool
    node: str
    all: bool
    dry_run: bool
    def __init__(self, app: _Optional[str] = ..., key: _Optional[str] = ..., local: _Optional[bool] = ..., node: _Optional[str] = ..., all: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., **kwargs) -> None: ...

class ResetSettingsResponse(_message.Message):
    __slots__ = ("nodes", "failures")
    NODES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[NodeSettingsChanged]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, nodes: _Optional[_Iterable[_Union[NodeSettingsChanged, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class Setting(_message.Message):
    __slots__ = ("key", "value", "origin", "place", "runtime", "app", "words")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    PLACE_FIELD_NUMBER: _ClassVar[int]
    RUNTIME_FIELD_NUMBER: _ClassVar[int]
    APP_FIELD_NUMBER: _ClassVar[int]
    WORDS_FIELD_NUMBER: _ClassVar[int]
    key: str
    value: str
    origin: SettingOrigin
    place: str
    runtime: bool
    app: str
    words: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ..., origin: _Optional[_Union[SettingOrigin, str]] = ..., place: _Optional[str] = ..., runtime: _Optional[bool] = ..., app: _Optional[str] = ..., words: _Optional[_Iterable[str]] = ...) -> None: ...

class ShowSettingsRequest(_message.Message):
    __slots__ = ("keys", "node", "all", "app")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    APP_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[str]
    node: str
    all: bool
    app: str
    def __init__(self, keys: _Optional[_Iterable[str]] = ..., node: _Optional[str] = ..., all: _Optional[bool] = ..., app: _Optional[str] = ...) -> None: ...

class NodeSettings(_message.Message):
    __slots__ = ("node", "settings", "error")
    NODE_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    node: str
    settings: _containers.RepeatedCompositeFieldContainer[Setting]
    error: str
    def __init__(self, node: _Optional[str] = ..., settings: _Optional[_Iterable[_Union[Setting, _Mapping]]] = ..., error: _Optional[str] = ...) -> None: ...

class ShowSettingsResponse(_message.Message):
    __slots__ = ("nodes", "failures")
    NODES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[NodeSettings]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, nodes: _Optional[_Iterable[_Union[NodeSettings, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class DescribeSettingsRequest(_message.Message):
    __slots__ = ("keys",)
    KEYS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, keys: _Optional[_Iterable[str]] = ...) -> None: ...

class SettingDescription(_message.Message):
    __slots__ = ("key", "text")
    KEY_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    key: str
    text: str
    def __init__(self, key: _Optional[str] = ..., text: _Optional[str] = ...) -> None: ...

class DescribeSettingsResponse(_message.Message):
    __slots__ = ("settings",)
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    settings: _containers.RepeatedCompositeFieldContainer[SettingDescription]
    def __init__(self, settings: _Optional[_Iterable[_Union[SettingDescription, _Mapping]]] = ...) -> None: ...
