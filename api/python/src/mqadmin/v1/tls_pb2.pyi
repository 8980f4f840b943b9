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

class ShowCertificatesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Certificate(_message.Message):
    __slots__ = ("file", "not_before", "not_after", "cn", "issuer", "san")
    FILE_FIELD_NUMBER: _ClassVar[int]
    NOT_BEFORE_FIELD_NUMBER: _ClassVar[int]
    NOT_AFTER_FIELD_NUMBER: _ClassVar[int]
    CN_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    SAN_FIELD_NUMBER: _ClassVar[int]
    file: str
    not_before: _timestamp_pb2.Timestamp
    not_after: _timestamp_pb2.Timestamp
    cn: str
    issuer: str
    san: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, file: _Optional[str] = ..., not_before: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., not_after: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., cn: _Optional[str] = ..., issuer: _Optional[str] = ..., san: _Optional[_Iterable[str]] = ...) -> None: ...

class RevocationList(_message.Message):
    __slots__ = ("file", "issuer", "this_update", "next_update", "unused")
    FILE_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    THIS_UPDATE_FIELD_NUMBER: _ClassVar[int]
    NEXT_UPDATE_FIELD_NUMBER: _ClassVar[int]
    UNUSED_FIELD_NUMBER: _ClassVar[int]
    file: str
    issuer: str
    this_update: _timestamp_pb2.Timestamp
    next_update: _timestamp_pb2.Timestamp
    unused: bool
    def __init__(self, file: _Optional[str] = ..., issuer: _Optional[str] = ..., this_update: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., next_update: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., unused: _Optional[bool] = ...) -> None: ...

class FileFailure(_message.Message):
    __slots__ = ("file", "message")
    FILE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    file: str
    message: str
    def __init__(self, file: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class ShowCertificatesResponse(_message.Message):
    __slots__ = ("certificates", "failures", "now", "revocation_lists")
    CERTIFICATES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    REVOCATION_LISTS_FIELD_NUMBER: _ClassVar[int]
    certificates: _containers.RepeatedCompositeFieldContainer[Certificate]
    failures: _containers.RepeatedCompositeFieldContainer[FileFailure]
    now: _timestamp_pb2.Timestamp
    revocation_lists: _containers.RepeatedCompositeFieldContainer[RevocationList]
    def __init__(self, certificates: _Optional[_Iterable[_Union[Certificate, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[FileFailure, _Mapping]]] = ..., now: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., revocation_lists: _Optional[_Iterable[_Union[RevocationList, _Mapping]]] = ...) -> None: ...

class ReloadCertificatesRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class ReloadCertificatesResponse(_message.Message):
    __slots__ = ("failures", "effect")
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    failures: _containers.RepeatedCompositeFieldContainer[FileFailure]
    effect: _effect_pb2.Effect
    def __init__(self, failures: _Optional[_Iterable[_Union[FileFailure, _Mapping]]] = ..., effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...
