from mqadmin.v1 import api_key_pb2 as _api_key_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ShowIdentityRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ShowIdentityResponse(_message.Message):
    __slots__ = ("caller", "caller_role", "key", "node")
    CALLER_FIELD_NUMBER: _ClassVar[int]
    CALLER_ROLE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    caller: str
    caller_role: str
    key: _api_key_pb2.ApiKey
    node: str
    def __init__(self, caller: _Optional[str] = ..., caller_role: _Optional[str] = ..., key: _Optional[_Union[_api_key_pb2.ApiKey, _Mapping]] = ..., node: _Optional[str] = ...) -> None: ...
