from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class RefusedSubscription(_message.Message):
    __slots__ = ("text", "wide")
    TEXT_FIELD_NUMBER: _ClassVar[int]
    WIDE_FIELD_NUMBER: _ClassVar[int]
    text: str
    wide: bool
    def __init__(self, text: _Optional[str] = ..., wide: _Optional[bool] = ...) -> None: ...
