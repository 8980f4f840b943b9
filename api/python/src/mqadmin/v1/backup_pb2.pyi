import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CreateBackupRequest(_message.Message):
    __slots__ = ("partial", "bytes_per_second")
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    partial: bool
    bytes_per_second: int
    def __init__(self, partial: _Optional[bool] = ..., bytes_per_second: _Optional[int] = ...) -> None: ...

class CreateBackupResponse(_message.Message):
    __slots__ = ("data", "messages_done", "messages_total", "contents")
    DATA_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_DONE_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_TOTAL_FIELD_NUMBER: _ClassVar[int]
    CONTENTS_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    messages_done: int
    messages_total: int
    contents: BackupContents
    def __init__(self, data: _Optional[bytes] = ..., messages_done: _Optional[int] = ..., messages_total: _Optional[int] = ..., contents: _Optional[_Union[BackupContents, _Mapping]] = ...) -> None: ...

class BackupContents(_message.Message):
    __slots__ = ("format", "created", "cluster", "version", "nodes", "missing_nodes", "without_quorum", "sessions", "subscriptions", "messages", "payload_bytes", "omitted_messages", "retained", "users", "rules", "bans", "api_keys", "settings", "groups", "delayed_messages", "file_bytes", "copied_nodes")
    FORMAT_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODES_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_QUORUM_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_BYTES_FIELD_NUMBER: _ClassVar[int]
    OMITTED_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    RETAINED_FIELD_NUMBER: _ClassVar[int]
    USERS_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    BANS_FIELD_NUMBER: _ClassVar[int]
    API_KEYS_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    DELAYED_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    FILE_BYTES_FIELD_NUMBER: _ClassVar[int]
    COPIED_NODES_FIELD_NUMBER: _ClassVar[int]
    format: int
    created: _timestamp_pb2.Timestamp
    cluster: str
    version: str
    nodes: _containers.RepeatedScalarFieldContainer[str]
    missing_nodes: _containers.RepeatedScalarFieldContainer[str]
    without_quorum: bool
    sessions: int
    subscriptions: int
    messages: int
    payload_bytes: int
    omitted_messages: int
    retained: int
    users: int
    rules: int
    bans: int
    api_keys: int
    settings: int
    groups: int
    delayed_messages: int
    file_bytes: int
    copied_nodes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, format: _Optional[int] = ..., created: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., cluster: _Optional[str] = ..., version: _Optional[str] = ..., nodes: _Optional[_Iterable[str]] = ..., missing_nodes: _Optional[_Iterable[str]] = ..., without_quorum: _Optional[bool] = ..., sessions: _Optional[int] = ..., subscriptions: _Optional[int] = ..., messages: _Optional[int] = ..., payload_bytes: _Optional[int] = ..., omitted_messages: _Optional[int] = ..., retained: _Optional[int] = ..., users: _Optional[int] = ..., rules: _Optional[int] = ..., bans: _Optional[int] = ..., api_keys: _Optional[int] = ..., settings: _Optional[int] = ..., groups: _Optional[int] = ..., delayed_messages: _Optional[int] = ..., file_bytes: _Optional[int] = ..., copied_nodes: _Optional[_Iterable[str]] = ...) -> None: ...

class RestoreBackupRequest(_message.Message):
    __slots__ = ("data", "dry_run", "cancel")
    DATA_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    dry_run: bool
    cancel: bool
    def __init__(self, data: _Optional[bytes] = ..., dry_run: _Optional[bool] = ..., cancel: _Optional[bool] = ...) -> None: ...

class RestoreBackupResponse(_message.Message):
    __slots__ = ("contents", "changed", "dry_run", "deleted_sessions", "expired_sessions", "skipped_bridges", "skipped_messages")
    CONTENTS_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    DELETED_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_BRIDGES_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    contents: BackupContents
    changed: bool
    dry_run: bool
    deleted_sessions: int
    expired_sessions: int
    skipped_bridges: _containers.RepeatedScalarFieldContainer[str]
    skipped_messages: int
    def __init__(self, contents: _Optional[_Union[BackupContents, _Mapping]] = ..., changed: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., deleted_sessions: _Optional[int] = ..., expired_sessions: _Optional[int] = ..., skipped_bridges: _Optional[_Iterable[str]] = ..., skipped_messages: _Optional[int] = ...) -> None: ...
