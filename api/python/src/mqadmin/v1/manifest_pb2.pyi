from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import user_pb2 as _user_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ExportManifestRequest(_message.Message):
    __slots__ = ("omit_secrets", "include_secrets", "owner")
    OMIT_SECRETS_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SECRETS_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    omit_secrets: bool
    include_secrets: bool
    owner: str
    def __init__(self, omit_secrets: _Optional[bool] = ..., include_secrets: _Optional[bool] = ..., owner: _Optional[str] = ...) -> None: ...

class ExportManifestResponse(_message.Message):
    __slots__ = ("manifest", "warnings", "secrets_omitted")
    MANIFEST_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    SECRETS_OMITTED_FIELD_NUMBER: _ClassVar[int]
    manifest: str
    warnings: _containers.RepeatedScalarFieldContainer[str]
    secrets_omitted: bool
    def __init__(self, manifest: _Optional[str] = ..., warnings: _Optional[_Iterable[str]] = ..., secrets_omitted: _Optional[bool] = ...) -> None: ...

class ApplyManifestRequest(_message.Message):
    __slots__ = ("manifest", "prune", "dry_run", "discard_jobs", "take_over")
    MANIFEST_FIELD_NUMBER: _ClassVar[int]
    PRUNE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    DISCARD_JOBS_FIELD_NUMBER: _ClassVar[int]
    TAKE_OVER_FIELD_NUMBER: _ClassVar[int]
    manifest: bytes
    prune: bool
    dry_run: bool
    discard_jobs: bool
    take_over: bool
    def __init__(self, manifest: _Optional[bytes] = ..., prune: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., discard_jobs: _Optional[bool] = ..., take_over: _Optional[bool] = ...) -> None: ...

class ApplyManifestResponse(_message.Message):
    __slots__ = ("report", "differences", "unlisted")
    REPORT_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCES_FIELD_NUMBER: _ClassVar[int]
    UNLISTED_FIELD_NUMBER: _ClassVar[int]
    report: _user_pb2.ChangeReport
    differences: _containers.RepeatedCompositeFieldContainer[Difference]
    unlisted: int
    def __init__(self, report: _Optional[_Union[_user_pb2.ChangeReport, _Mapping]] = ..., differences: _Optional[_Iterable[_Union[Difference, _Mapping]]] = ..., unlisted: _Optional[int] = ...) -> None: ...

class Difference(_message.Message):
    __slots__ = ("action", "kind", "name", "detail")
    ACTION_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    action: str
    kind: str
    name: str
    detail: str
    def __init__(self, action: _Optional[str] = ..., kind: _Optional[str] = ..., name: _Optional[str] = ..., detail: _Optional[str] = ...) -> None: ...
