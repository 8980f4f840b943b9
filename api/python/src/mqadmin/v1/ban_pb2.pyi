import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Ban(_message.Message):
    __slots__ = ("client_id", "user", "address", "mountpoint", "reason", "expires_at", "created_at", "created_by", "owner")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    CREATED_BY_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    user: str
    address: str
    mountpoint: str
    reason: str
    expires_at: _timestamp_pb2.Timestamp
    created_at: _timestamp_pb2.Timestamp
    created_by: str
    owner: str
    def __init__(self, client_id: _Optional[str] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., mountpoint: _Optional[str] = ..., reason: _Optional[str] = ..., expires_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., created_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., created_by: _Optional[str] = ..., owner: _Optional[str] = ...) -> None: ...

class AddBanRequest(_message.Message):
    __slots__ = ("client_id", "user", "address", "mountpoint", "reason", "expires_at", "dry_run")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    user: str
    address: str
    mountpoint: str
    reason: str
    expires_at: _timestamp_pb2.Timestamp
    dry_run: bool
    def __init__(self, client_id: _Optional[str] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., mountpoint: _Optional[str] = ..., reason: _Optional[str] = ..., expires_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class AddBanResponse(_message.Message):
    __slots__ = ("ban", "replaced", "effect", "warnings")
    BAN_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    ban: Ban
    replaced: bool
    effect: _effect_pb2.Effect
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, ban: _Optional[_Union[Ban, _Mapping]] = ..., replaced: _Optional[bool] = ..., effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class DeleteBanRequest(_message.Message):
    __slots__ = ("client_id", "user", "address", "mountpoint", "dry_run")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    user: str
    address: str
    mountpoint: str
    dry_run: bool
    def __init__(self, client_id: _Optional[str] = ..., user: _Optional[str] = ..., address: _Optional[str] = ..., mountpoint: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class DeleteBanResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ShowBansRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ShowBansResponse(_message.Message):
    __slots__ = ("bans",)
    BANS_FIELD_NUMBER: _ClassVar[int]
    bans: _containers.RepeatedCompositeFieldContainer[Ban]
    def __init__(self, bans: _Optional[_Iterable[_Union[Ban, _Mapping]]] = ...) -> None: ...
