from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class Wait(_message.Message):
    __slots__ = ("kind", "node", "awaited_node", "subject", "count", "groups", "remaining_seconds", "command", "obstacle", "is_problem", "text", "help", "messages")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    AWAITED_NODE_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    REMAINING_SECONDS_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    IS_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    HELP_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    kind: str
    node: str
    awaited_node: str
    subject: str
    count: int
    groups: int
    remaining_seconds: float
    command: str
    obstacle: str
    is_problem: bool
    text: str
    help: str
    messages: int
    def __init__(self, kind: _Optional[str] = ..., node: _Optional[str] = ..., awaited_node: _Optional[str] = ..., subject: _Optional[str] = ..., count: _Optional[int] = ..., groups: _Optional[int] = ..., remaining_seconds: _Optional[float] = ..., command: _Optional[str] = ..., obstacle: _Optional[str] = ..., is_problem: _Optional[bool] = ..., text: _Optional[str] = ..., help: _Optional[str] = ..., messages: _Optional[int] = ...) -> None: ...
