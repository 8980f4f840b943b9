import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowWebhooksRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Webhook(_message.Message):
    __slots__ = ("hook", "endpoint", "base64_payload", "no_payload", "response_timeout")
    HOOK_FIELD_NUMBER: _ClassVar[int]
    ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    BASE64_PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    NO_PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    hook: str
    endpoint: str
    base64_payload: bool
    no_payload: bool
    response_timeout: _duration_pb2.Duration
    def __init__(self, hook: _Optional[str] = ..., endpoint: _Optional[str] = ..., base64_payload: _Optional[bool] = ..., no_payload: _Optional[bool] = ..., response_timeout: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class ShowWebhooksResponse(_message.Message):
    __slots__ = ("webhooks",)
    WEBHOOKS_FIELD_NUMBER: _ClassVar[int]
    webhooks: _containers.RepeatedCompositeFieldContainer[Webhook]
    def __init__(self, webhooks: _Optional[_Iterable[_Union[Webhook, _Mapping]]] = ...) -> None: ...

class RegisterWebhookRequest(_message.Message):
    __slots__ = ("hook", "endpoint", "base64_payload", "no_payload", "response_timeout", "dry_run")
    HOOK_FIELD_NUMBER: _ClassVar[int]
    ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    BASE64_PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    NO_PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    hook: str
    endpoint: str
    base64_payload: bool
    no_payload: bool
    response_timeout: _duration_pb2.Duration
    dry_run: bool
    def __init__(self, hook: _Optional[str] = ..., endpoint: _Optional[str] = ..., base64_payload: _Optional[bool] = ..., no_payload: _Optional[bool] = ..., response_timeout: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class RegisterWebhookResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class DeregisterWebhookRequest(_message.Message):
    __slots__ = ("hook", "endpoint", "dry_run")
    HOOK_FIELD_NUMBER: _ClassVar[int]
    ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    hook: str
    endpoint: str
    dry_run: bool
    def __init__(self, hook: _Optional[str] = ..., endpoint: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class DeregisterWebhookResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ShowWebhookCacheRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class WebhookCacheStat(_message.Message):
    __slots__ = ("stat", "endpoint", "hook", "value")
    STAT_FIELD_NUMBER: _ClassVar[int]
    ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    HOOK_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    stat: str
    endpoint: str
    hook: str
    value: int
    def __init__(self, stat: _Optional[str] = ..., endpoint: _Optional[str] = ..., hook: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...

class ShowWebhookCacheResponse(_message.Message):
    __slots__ = ("stats",)
    STATS_FIELD_NUMBER: _ClassVar[int]
    stats: _containers.RepeatedCompositeFieldContainer[WebhookCacheStat]
    def __init__(self, stats: _Optional[_Iterable[_Union[WebhookCacheStat, _Mapping]]] = ...) -> None: ...

class ResetWebhookCacheStatsRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class ResetWebhookCacheStatsResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ClearWebhookCacheRequest(_message.Message):
    __slots__ = ("user", "client_id", "local_only", "dry_run")
    USER_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    user: str
    client_id: str
    local_only: bool
    dry_run: bool
    def __init__(self, user: _Optional[str] = ..., client_id: _Optional[str] = ..., local_only: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class NodeWebhookCache(_message.Message):
    __slots__ = ("node", "cleared", "error")
    NODE_FIELD_NUMBER: _ClassVar[int]
    CLEARED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    node: str
    cleared: int
    error: str
    def __init__(self, node: _Optional[str] = ..., cleared: _Optional[int] = ..., error: _Optional[str] = ...) -> None: ...

class ClearWebhookCacheResponse(_message.Message):
    __slots__ = ("nodes", "failures")
    NODES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[NodeWebhookCache]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, nodes: _Optional[_Iterable[_Union[NodeWebhookCache, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...
