from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import step_pb2 as _step_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CheckClusterRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CheckClusterResponse(_message.Message):
    __slots__ = ("problems", "nodes", "running", "paths_tested", "paths_working", "notes")
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    PATHS_TESTED_FIELD_NUMBER: _ClassVar[int]
    PATHS_WORKING_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    problems: _containers.RepeatedCompositeFieldContainer[Problem]
    nodes: int
    running: int
    paths_tested: int
    paths_working: int
    notes: _containers.RepeatedCompositeFieldContainer[Problem]
    def __init__(self, problems: _Optional[_Iterable[_Union[Problem, _Mapping]]] = ..., nodes: _Optional[int] = ..., running: _Optional[int] = ..., paths_tested: _Optional[int] = ..., paths_working: _Optional[int] = ..., notes: _Optional[_Iterable[_Union[Problem, _Mapping]]] = ...) -> None: ...

class Problem(_message.Message):
    __slots__ = ("check", "critical", "text", "help", "manual", "kind", "command", "steps")
    CHECK_FIELD_NUMBER: _ClassVar[int]
    CRITICAL_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    HELP_FIELD_NUMBER: _ClassVar[int]
    MANUAL_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    check: str
    critical: bool
    text: str
    help: str
    manual: str
    kind: str
    command: str
    steps: _containers.RepeatedCompositeFieldContainer[_step_pb2.Step]
    def __init__(self, check: _Optional[str] = ..., critical: _Optional[bool] = ..., text: _Optional[str] = ..., help: _Optional[str] = ..., manual: _Optional[str] = ..., kind: _Optional[str] = ..., command: _Optional[str] = ..., steps: _Optional[_Iterable[_Union[_step_pb2.Step, _Mapping]]] = ...) -> None: ...
