import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import group_pb2 as _group_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SinkSettings(_message.Message):
    __slots__ = ("type", "url", "ca_file", "timeout", "batch", "parallel", "table", "sql", "secret", "headers", "body", "skip", "kafka_topic", "key", "max_record_bytes", "client_cert_file", "client_key_file", "compression", "timestamp")
    TYPE_FIELD_NUMBER: _ClassVar[int]
    URL_FIELD_NUMBER: _ClassVar[int]
    CA_FILE_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    BATCH_FIELD_NUMBER: _ClassVar[int]
    PARALLEL_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    SQL_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    HEADERS_FIELD_NUMBER: _ClassVar[int]
    BODY_FIELD_NUMBER: _ClassVar[int]
    SKIP_FIELD_NUMBER: _ClassVar[int]
    KAFKA_TOPIC_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MAX_RECORD_BYTES_FIELD_NUMBER: _ClassVar[int]
    CLIENT_CERT_FILE_FIELD_NUMBER: _ClassVar[int]
    CLIENT_KEY_FILE_FIELD_NUMBER: _ClassVar[int]
    COMPRESSION_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    type: str
    url: str
    ca_file: str
    timeout: _duration_pb2.Duration
    batch: int
    parallel: int
    table: str
    sql: str
    secret: str
    headers: str
    body: str
    skip: str
    kafka_topic: str
    key: str
    max_record_bytes: int
    client_cert_file: str
    client_key_file: str
    compression: str
    timestamp: str
    def __init__(self, type: _Optional[str] = ..., url: _Optional[str] = ..., ca_file: _Optional[str] = ..., timeout: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., batch: _Optional[int] = ..., parallel: _Optional[int] = ..., table: _Optional[str] = ..., sql: _Optional[str] = ..., secret: _Optional[str] = ..., headers: _Optional[str] = ..., body: _Optional[str] = ..., skip: _Optional[str] = ..., kafka_topic: _Optional[str] = ..., key: _Optional[str] = ..., max_record_bytes: _Optional[int] = ..., client_cert_file: _Optional[str] = ..., client_key_file: _Optional[str] = ..., compression: _Optional[str] = ..., timestamp: _Optional[str] = ...) -> None: ...

class Sink(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "settings", "state", "error", "group", "owner")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    settings: SinkSettings
    state: str
    error: str
    group: _group_pb2.Group
    owner: str
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., settings: _Optional[_Union[SinkSettings, _Mapping]] = ..., state: _Optional[str] = ..., error: _Optional[str] = ..., group: _Optional[_Union[_group_pb2.Group, _Mapping]] = ..., owner: _Optional[str] = ...) -> None: ...

class ShowSinksRequest(_message.Message):
    __slots__ = ("name", "local_only")
    NAME_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    local_only: bool
    def __init__(self, name: _Optional[str] = ..., local_only: _Optional[bool] = ...) -> None: ...

class ShowSinksResponse(_message.Message):
    __slots__ = ("sinks", "failures")
    SINKS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    sinks: _containers.RepeatedCompositeFieldContainer[Sink]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, sinks: _Optional[_Iterable[_Union[Sink, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class InspectSinkRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ...) -> None: ...

class InspectSinkResponse(_message.Message):
    __slots__ = ("sink", "failures")
    SINK_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    sink: Sink
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, sink: _Optional[_Union[Sink, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class AddSinkRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "settings", "group", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    settings: SinkSettings
    group: _group_pb2.GroupSettings
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., settings: _Optional[_Union[SinkSettings, _Mapping]] = ..., group: _Optional[_Union[_group_pb2.GroupSettings, _Mapping]] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class AddSinkResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class SetSinkRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "settings", "group", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    settings: SinkSettings
    group: _group_pb2.GroupSettings
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., settings: _Optional[_Union[SinkSettings, _Mapping]] = ..., group: _Optional[_Union[_group_pb2.GroupSettings, _Mapping]] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class SetSinkResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class TestSinkRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "local_only", "sample")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    SAMPLE_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    local_only: bool
    sample: SinkSample
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., local_only: _Optional[bool] = ..., sample: _Optional[_Union[SinkSample, _Mapping]] = ...) -> None: ...

class SinkSample(_message.Message):
    __slots__ = ("topic", "payload")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    topic: str
    payload: bytes
    def __init__(self, topic: _Optional[str] = ..., payload: _Optional[bytes] = ...) -> None: ...

class SinkValue(_message.Message):
    __slots__ = ("placeholder", "type", "value")
    PLACEHOLDER_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    placeholder: str
    type: str
    value: str
    def __init__(self, placeholder: _Optional[str] = ..., type: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class TestSinkResponse(_message.Message):
    __slots__ = ("results", "failures")
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[SinkTestResult]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, results: _Optional[_Iterable[_Union[SinkTestResult, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class SinkTestResult(_message.Message):
    __slots__ = ("node", "passed", "text", "values", "deliveries_fail")
    NODE_FIELD_NUMBER: _ClassVar[int]
    PASSED_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FAIL_FIELD_NUMBER: _ClassVar[int]
    node: str
    passed: bool
    text: str
    values: _containers.RepeatedCompositeFieldContainer[SinkValue]
    deliveries_fail: bool
    def __init__(self, node: _Optional[str] = ..., passed: _Optional[bool] = ..., text: _Optional[str] = ..., values: _Optional[_Iterable[_Union[SinkValue, _Mapping]]] = ..., deliveries_fail: _Optional[bool] = ...) -> None: ...

class DeleteSinkRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "keep_jobs", "discard_jobs", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    KEEP_JOBS_FIELD_NUMBER: _ClassVar[int]
    DISCARD_JOBS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    keep_jobs: bool
    discard_jobs: bool
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., keep_jobs: _Optional[bool] = ..., discard_jobs: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class DeleteSinkResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...
