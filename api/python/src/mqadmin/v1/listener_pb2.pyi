from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListenerAddress(_message.Message):
    __slots__ = ("address", "port")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    address: str
    port: int
    def __init__(self, address: _Optional[str] = ..., port: _Optional[int] = ...) -> None: ...

class ListenerOption(_message.Message):
    __slots__ = ("name", "value")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    value: str
    def __init__(self, name: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class StartListenerRequest(_message.Message):
    __slots__ = ("address", "type", "options", "key_password", "dry_run")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    KEY_PASSWORD_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    address: ListenerAddress
    type: str
    options: _containers.RepeatedCompositeFieldContainer[ListenerOption]
    key_password: str
    dry_run: bool
    def __init__(self, address: _Optional[_Union[ListenerAddress, _Mapping]] = ..., type: _Optional[str] = ..., options: _Optional[_Iterable[_Union[ListenerOption, _Mapping]]] = ..., key_password: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class StartListenerResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class StopListenerRequest(_message.Message):
    __slots__ = ("address", "kill_sessions", "dry_run")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    KILL_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    address: ListenerAddress
    kill_sessions: bool
    dry_run: bool
    def __init__(self, address: _Optional[_Union[ListenerAddress, _Mapping]] = ..., kill_sessions: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class StopListenerResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class RestartListenerRequest(_message.Message):
    __slots__ = ("address", "dry_run")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    address: ListenerAddress
    dry_run: bool
    def __init__(self, address: _Optional[_Union[ListenerAddress, _Mapping]] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class RestartListenerResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class DeleteListenerRequest(_message.Message):
    __slots__ = ("address", "dry_run")
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    address: ListenerAddress
    dry_run: bool
    def __init__(self, address: _Optional[_Union[ListenerAddress, _Mapping]] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class DeleteListenerResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ShowListenersRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListenerTLS(_message.Message):
    __slots__ = ("tls_version", "certfile", "cafile", "keyfile", "require_certificate", "use_identity_as_username", "psk_support", "pskfile")
    TLS_VERSION_FIELD_NUMBER: _ClassVar[int]
    CERTFILE_FIELD_NUMBER: _ClassVar[int]
    CAFILE_FIELD_NUMBER: _ClassVar[int]
    KEYFILE_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    USE_IDENTITY_AS_USERNAME_FIELD_NUMBER: _ClassVar[int]
    PSK_SUPPORT_FIELD_NUMBER: _ClassVar[int]
    PSKFILE_FIELD_NUMBER: _ClassVar[int]
    tls_version: str
    certfile: str
    cafile: str
    keyfile: str
    require_certificate: bool
    use_identity_as_username: bool
    psk_support: bool
    pskfile: str
    def __init__(self, tls_version: _Optional[str] = ..., certfile: _Optional[str] = ..., cafile: _Optional[str] = ..., keyfile: _Optional[str] = ..., require_certificate: _Optional[bool] = ..., use_identity_as_username: _Optional[bool] = ..., psk_support: _Optional[bool] = ..., pskfile: _Optional[str] = ...) -> None: ...

class Listener(_message.Message):
    __slots__ = ("type", "status", "address", "port", "mountpoint", "max_conns", "active_conns", "all_conns", "tls", "allowed_protocol_versions", "allow_anonymous_override", "name")
    TYPE_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    MAX_CONNS_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_CONNS_FIELD_NUMBER: _ClassVar[int]
    ALL_CONNS_FIELD_NUMBER: _ClassVar[int]
    TLS_FIELD_NUMBER: _ClassVar[int]
    ALLOWED_PROTOCOL_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    ALLOW_ANONYMOUS_OVERRIDE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    type: str
    status: str
    address: str
    port: int
    mountpoint: str
    max_conns: int
    active_conns: int
    all_conns: int
    tls: ListenerTLS
    allowed_protocol_versions: _containers.RepeatedScalarFieldContainer[int]
    allow_anonymous_override: bool
    name: str
    def __init__(self, type: _Optional[str] = ..., status: _Optional[str] = ..., address: _Optional[str] = ..., port: _Optional[int] = ..., mountpoint: _Optional[str] = ..., max_conns: _Optional[int] = ..., active_conns: _Optional[int] = ..., all_conns: _Optional[int] = ..., tls: _Optional[_Union[ListenerTLS, _Mapping]] = ..., allowed_protocol_versions: _Optional[_Iterable[int]] = ..., allow_anonymous_override: _Optional[bool] = ..., name: _Optional[str] = ...) -> None: ...

class ShowListenersResponse(_message.Message):
    __slots__ = ("listeners",)
    LISTENERS_FIELD_NUMBER: _ClassVar[int]
    listeners: _containers.RepeatedCompositeFieldContainer[Listener]
    def __init__(self, listeners: _Optional[_Iterable[_Union[Listener, _Mapping]]] = ...) -> None: ...
