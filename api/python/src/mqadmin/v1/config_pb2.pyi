from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class DiffConfigRequest(_message.Message):
    __slots__ = ("include_node_specific", "local_only")
    INCLUDE_NODE_SPECIFIC_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    include_node_specific: bool
    local_only: bool
    def __init__(self, include_node_specific: _Optional[bool] = ..., local_only: _Optional[bool] = ...) -> None: ...

class DiffConfigResponse(_message.Message):
    __slots__ = ("between_nodes", "against_file", "failures")
    BETWEEN_NODES_FIELD_NUMBER: _ClassVar[int]
    AGAINST_FILE_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    between_nodes: _containers.RepeatedCompositeFieldContainer[NodeValue]
    against_file: _containers.RepeatedCompositeFieldContainer[FileDifference]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, between_nodes: _Optional[_Iterable[_Union[NodeValue, _Mapping]]] = ..., against_file: _Optional[_Iterable[_Union[FileDifference, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class NodeValue(_message.Message):
    __slots__ = ("key", "node", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: str
    node: str
    value: str
    def __init__(self, key: _Optional[str] = ..., node: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class FileDifference(_message.Message):
    __slots__ = ("key", "node", "value", "file_value", "needs")
    KEY_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    FILE_VALUE_FIELD_NUMBER: _ClassVar[int]
    NEEDS_FIELD_NUMBER: _ClassVar[int]
    key: str
    node: str
    value: str
    file_value: str
    needs: str
    def __init__(self, key: _Optional[str] = ..., node: _Optional[str] = ..., value: _Optional[str] = ..., file_value: _Optional[str] = ..., needs: _Optional[str] = ...) -> None: ...

class ReloadConfigRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class ReloadConfigResponse(_message.Message):
    __slots__ = ("applied", "pending", "file_error", "dry_run")
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    FILE_ERROR_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    applied: _containers.RepeatedCompositeFieldContainer[FileDifference]
    pending: _containers.RepeatedCompositeFieldContainer[FileDifference]
    file_error: str
    dry_run: bool
    def __init__(self, applied: _Optional[_Iterable[_Union[FileDifference, _Mapping]]] = ..., pending: _Optional[_Iterable[_Union[FileDifference, _Mapping]]] = ..., file_error: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...
