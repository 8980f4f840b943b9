from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ChangeReport(_message.Message):
    __slots__ = ("changed", "dry_run", "users", "rules", "bans", "api_keys", "settings", "groups", "sinks", "warnings", "affected", "jobs_deleted", "dead_letters_deleted", "jobs_kept")
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    USERS_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    BANS_FIELD_NUMBER: _ClassVar[int]
    API_KEYS_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    SINKS_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    AFFECTED_FIELD_NUMBER: _ClassVar[int]
    JOBS_DELETED_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_DELETED_FIELD_NUMBER: _ClassVar[int]
    JOBS_KEPT_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    dry_run: bool
    users: ChangeCount
    rules: ChangeCount
    bans: ChangeCount
    api_keys: ChangeCount
    settings: ChangeCount
    groups: ChangeCount
    sinks: ChangeCount
    warnings: _containers.RepeatedScalarFieldContainer[str]
    affected: AffectedSessions
    jobs_deleted: int
    dead_letters_deleted: int
    jobs_kept: int
    def __init__(self, changed: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., users: _Optional[_Union[ChangeCount, _Mapping]] = ..., rules: _Optional[_Union[ChangeCount, _Mapping]] = ..., bans: _Optional[_Union[ChangeCount, _Mapping]] = ..., api_keys: _Optional[_Union[ChangeCount, _Mapping]] = ..., settings: _Optional[_Union[ChangeCount, _Mapping]] = ..., groups: _Optional[_Union[ChangeCount, _Mapping]] = ..., sinks: _Optional[_Union[ChangeCount, _Mapping]] = ..., warnings: _Optional[_Iterable[str]] = ..., affected: _Optional[_Union[AffectedSessions, _Mapping]] = ..., jobs_deleted: _Optional[int] = ..., dead_letters_deleted: _Optional[int] = ..., jobs_kept: _Optional[int] = ...) -> None: ...

class AffectedSessions(_message.Message):
    __slots__ = ("clients", "messages", "incomplete")
    CLIENTS_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    clients: int
    messages: int
    incomplete: bool
    def __init__(self, clients: _Optional[int] = ..., messages: _Optional[int] = ..., incomplete: _Optional[bool] = ...) -> None: ...

class ChangeCount(_message.Message):
    __slots__ = ("added", "updated", "deleted", "unchanged")
    ADDED_FIELD_NUMBER: _ClassVar[int]
    UPDATED_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    added: int
    updated: int
    deleted: int
    unchanged: int
    def __init__(self, added: _Optional[int] = ..., updated: _Optional[int] = ..., deleted: _Optional[int] = ..., unchanged: _Optional[int] = ...) -> None: ...

class MqttUser(_message.Message):
    __slots__ = ("name", "rules", "client_id", "max_connections", "max_sessions", "max_message_rate", "owner")
    NAME_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_MESSAGE_RATE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    name: str
    rules: int
    client_id: str
    max_connections: str
    max_sessions: str
    max_message_rate: str
    owner: str
    def __init__(self, name: _Optional[str] = ..., rules: _Optional[int] = ..., client_id: _Optional[str] = ..., max_connections: _Optional[str] = ..., max_sessions: _Optional[str] = ..., max_message_rate: _Optional[str] = ..., owner: _Optional[str] = ...) -> None: ...

class AclRule(_message.Message):
    __slots__ = ("user", "all_clients", "topic", "access", "owner")
    USER_FIELD_NUMBER: _ClassVar[int]
    ALL_CLIENTS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    ACCESS_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    user: str
    all_clients: bool
    topic: str
    access: str
    owner: str
    def __init__(self, user: _Optional[str] = ..., all_clients: _Optional[bool] = ..., topic: _Optional[str] = ..., access: _Optional[str] = ..., owner: _Optional[str] = ...) -> None: ...

class AddUserRequest(_message.Message):
    __slots__ = ("name", "password", "dry_run", "client_id", "max_connections", "max_sessions", "max_message_rate", "generate_password")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_MESSAGE_RATE_FIELD_NUMBER: _ClassVar[int]
    GENERATE_PASSWORD_FIELD_NUMBER: _ClassVar[int]
    name: str
    password: str
    dry_run: bool
    client_id: str
    max_connections: str
    max_sessions: str
    max_message_rate: str
    generate_password: bool
    def __init__(self, name: _Optional[str] = ..., password: _Optional[str] = ..., dry_run: _Optional[bool] = ..., client_id: _Optional[str] = ..., max_connections: _Optional[str] = ..., max_sessions: _Optional[str] = ..., max_message_rate: _Optional[str] = ..., generate_password: _Optional[bool] = ...) -> None: ...

class AddUserResponse(_message.Message):
    __slots__ = ("report", "password")
    REPORT_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    report: ChangeReport
    password: str
    def __init__(self, report: _Optional[_Union[ChangeReport, _Mapping]] = ..., password: _Optional[str] = ...) -> None: ...

class SetPasswordRequest(_message.Message):
    __slots__ = ("name", "password", "dry_run", "generate_password")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    GENERATE_PASSWORD_FIELD_NUMBER: _ClassVar[int]
    name: str
    password: str
    dry_run: bool
    generate_password: bool
    def __init__(self, name: _Optional[str] = ..., password: _Optional[str] = ..., dry_run: _Optional[bool] = ..., generate_password: _Optional[bool] = ...) -> None: ...

class SetPasswordResponse(_message.Message):
    __slots__ = ("report", "password")
    REPORT_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    report: ChangeReport
    password: str
    def __init__(self, report: _Optional[_Union[ChangeReport, _Mapping]] = ..., password: _Optional[str] = ...) -> None: ...

class SetUserRequest(_message.Message):
    __slots__ = ("name", "client_id", "dry_run", "max_connections", "max_sessions", "max_message_rate")
    NAME_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    MAX_CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_MESSAGE_RATE_FIELD_NUMBER: _ClassVar[int]
    name: str
    client_id: str
    dry_run: bool
    max_connections: str
    max_sessions: str
    max_message_rate: str
    def __init__(self, name: _Optional[str] = ..., client_id: _Optional[str] = ..., dry_run: _Optional[bool] = ..., max_connections: _Optional[str] = ..., max_sessions: _Optional[str] = ..., max_message_rate: _Optional[str] = ...) -> None: ...

class SetUserResponse(_message.Message):
    __slots__ = ("report",)
    REPORT_FIELD_NUMBER: _ClassVar[int]
    report: ChangeReport
    def __init__(self, report: _Optional[_Union[ChangeReport, _Mapping]] = ...) -> None: ...

class DeleteUserRequest(_message.Message):
    __slots__ = ("name", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class DeleteUserResponse(_message.Message):
    __slots__ = ("report",)
    REPORT_FIELD_NUMBER: _ClassVar[int]
    report: ChangeReport
    def __init__(self, report: _Optional[_Union[ChangeReport, _Mapping]] = ...) -> None: ...

class ShowUsersRequest(_message.Message):
    __slots__ = ("name", "limit", "page_token")
    NAME_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    name: str
    limit: int
    page_token: str
    def __init__(self, name: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ShowUsersResponse(_message.Message):
    __slots__ = ("users", "next_page_token")
    USERS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    users: _containers.RepeatedCompositeFieldContainer[MqttUser]
    next_page_token: str
    def __init__(self, users: _Optional[_Iterable[_Union[MqttUser, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class ImportUsersRequest(_message.Message):
    __slots__ = ("password_file", "acl_file", "dry_run")
    PASSWORD_FILE_FIELD_NUMBER: _ClassVar[int]
    ACL_FILE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    password_file: bytes
    acl_file: bytes
    dry_run: bool
    def __init__(self, password_file: _Optional[bytes] = ..., acl_file: _Optional[bytes] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class ImportUsersResponse(_message.Message):
    __slots__ = ("report",)
    REPORT_FIELD_NUMBER: _ClassVar[int]
    report: ChangeReport
    def __init__(self, report: _Optional[_Union[ChangeReport, _Mapping]] = ...) -> None: ...

class AddRuleRequest(_message.Message):
    __slots__ = ("user", "all_clients", "topic", "access", "dry_run")
    USER_FIELD_NUMBER: _ClassVar[int]
    ALL_CLIENTS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    ACCESS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    user: str
    all_clients: bool
    topic: str
    access: str
    dry_run: bool
    def __init__(self, user: _Optional[str] = ..., all_clients: _Optional[bool] = ..., topic: _Optional[str] = ..., access: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class AddRuleResponse(_message.Message):
    __slots__ = ("report",)
    REPORT_FIELD_NUMBER: _ClassVar[int]
    report: ChangeReport
    def __init__(self, report: _Optional[_Union[ChangeReport, _Mapping]] = ...) -> None: ...

class DeleteRuleRequest(_message.Message):
    __slots__ = ("user", "all_clients", "topic", "dry_run")
    USER_FIELD_NUMBER: _ClassVar[int]
    ALL_CLIENTS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    user: str
    all_clients: bool
    topic: str
    dry_run: bool
    def __init__(self, user: _Optional[str] = ..., all_clients: _Optional[bool] = ..., topic: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class DeleteRuleResponse(_message.Message):
    __slots__ = ("report",)
    REPORT_FIELD_NUMBER: _ClassVar[int]
    report: ChangeReport
    def __init__(self, report: _Optional[_Union[ChangeReport, _Mapping]] = ...) -> None: ...

class ShowRulesRequest(_message.Message):
    __slots__ = ("user", "limit", "page_token")
    USER_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    user: str
    limit: int
    page_token: str
    def __init__(self, user: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ShowRulesResponse(_message.Message):
    __slots__ = ("rules", "next_page_token")
    RULES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    rules: _containers.RepeatedCompositeFieldContainer[AclRule]
    next_page_token: str
    def __init__(self, rules: _Optional[_Iterable[_Union[AclRule, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class CheckAccessRequest(_message.Message):
    __slots__ = ("user", "topic", "access", "client_id", "mountpoint")
    USER_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    ACCESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    user: str
    topic: str
    access: str
    client_id: str
    mountpoint: str
    def __init__(self, user: _Optional[str] = ..., topic: _Optional[str] = ..., access: _Optional[str] = ..., client_id: _Optional[str] = ..., mountpoint: _Optional[str] = ...) -> None: ...

class CheckAccessResponse(_message.Message):
    __slots__ = ("allowed", "plugin", "rule", "file", "line", "unchecked_plugins", "exceptions", "explanation")
    ALLOWED_FIELD_NUMBER: _ClassVar[int]
    PLUGIN_FIELD_NUMBER: _ClassVar[int]
    RULE_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    LINE_FIELD_NUMBER: _ClassVar[int]
    UNCHECKED_PLUGINS_FIELD_NUMBER: _ClassVar[int]
    EXCEPTIONS_FIELD_NUMBER: _ClassVar[int]
    EXPLANATION_FIELD_NUMBER: _ClassVar[int]
    allowed: bool
    plugin: str
    rule: AclRule
    file: str
    line: int
    unchecked_plugins: _containers.RepeatedScalarFieldContainer[str]
    exceptions: _containers.RepeatedCompositeFieldContainer[AclRule]
    explanation: str
    def __init__(self, allowed: _Optional[bool] = ..., plugin: _Optional[str] = ..., rule: _Optional[_Union[AclRule, _Mapping]] = ..., file: _Optional[str] = ..., line: _Optional[int] = ..., unchecked_plugins: _Optional[_Iterable[str]] = ..., exceptions: _Optional[_Iterable[_Union[AclRule, _Mapping]]] = ..., explanation: _Optional[str] = ...) -> None: ...
