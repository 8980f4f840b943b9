import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from mqadmin.v1 import bulk_pb2 as _bulk_pb2
from mqadmin.v1 import cluster_pb2 as _cluster_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import wait_pb2 as _wait_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReplaceLoss(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REPLACE_LOSS_UNSPECIFIED: _ClassVar[ReplaceLoss]
    REPLACE_LOSS_NONE: _ClassVar[ReplaceLoss]
    REPLACE_LOSS_IF_CUT_OFF: _ClassVar[ReplaceLoss]
    REPLACE_LOSS_COPY_BEHIND: _ClassVar[ReplaceLoss]
    REPLACE_LOSS_ALL: _ClassVar[ReplaceLoss]
REPLACE_LOSS_UNSPECIFIED: ReplaceLoss
REPLACE_LOSS_NONE: ReplaceLoss
REPLACE_LOSS_IF_CUT_OFF: ReplaceLoss
REPLACE_LOSS_COPY_BEHIND: ReplaceLoss
REPLACE_LOSS_ALL: ReplaceLoss

class CordonNodeRequest(_message.Message):
    __slots__ = ("dry_run", "for_removal")
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    FOR_REMOVAL_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    for_removal: bool
    def __init__(self, dry_run: _Optional[bool] = ..., for_removal: _Optional[bool] = ...) -> None: ...

class CordonNodeResponse(_message.Message):
    __slots__ = ("node", "changed", "clients", "dry_run")
    NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    node: str
    changed: bool
    clients: int
    dry_run: bool
    def __init__(self, node: _Optional[str] = ..., changed: _Optional[bool] = ..., clients: _Optional[int] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class ReleaseHeldWorkRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class ReleaseHeldWorkResponse(_message.Message):
    __slots__ = ("node", "changed", "dry_run", "holder", "released", "remaining")
    NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    RELEASED_FIELD_NUMBER: _ClassVar[int]
    REMAINING_FIELD_NUMBER: _ClassVar[int]
    node: str
    changed: bool
    dry_run: bool
    holder: str
    released: _containers.RepeatedCompositeFieldContainer[_wait_pb2.Wait]
    remaining: _containers.RepeatedCompositeFieldContainer[_wait_pb2.Wait]
    def __init__(self, node: _Optional[str] = ..., changed: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., holder: _Optional[str] = ..., released: _Optional[_Iterable[_Union[_wait_pb2.Wait, _Mapping]]] = ..., remaining: _Optional[_Iterable[_Union[_wait_pb2.Wait, _Mapping]]] = ...) -> None: ...

class UncordonNodeRequest(_message.Message):
    __slots__ = ("dry_run", "standalone")
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    STANDALONE_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    standalone: bool
    def __init__(self, dry_run: _Optional[bool] = ..., standalone: _Optional[bool] = ...) -> None: ...

class UncordonNodeResponse(_message.Message):
    __slots__ = ("node", "changed", "dry_run")
    NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    node: str
    changed: bool
    dry_run: bool
    def __init__(self, node: _Optional[str] = ..., changed: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class DrainNodeRequest(_message.Message):
    __slots__ = ("rate", "redirect", "dry_run", "accept_outage")
    RATE_FIELD_NUMBER: _ClassVar[int]
    REDIRECT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_OUTAGE_FIELD_NUMBER: _ClassVar[int]
    rate: int
    redirect: str
    dry_run: bool
    accept_outage: bool
    def __init__(self, rate: _Optional[int] = ..., redirect: _Optional[str] = ..., dry_run: _Optional[bool] = ..., accept_outage: _Optional[bool] = ...) -> None: ...

class DrainNodeResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: _bulk_pb2.JobProgress
    result: DrainResult
    def __init__(self, progress: _Optional[_Union[_bulk_pb2.JobProgress, _Mapping]] = ..., result: _Optional[_Union[DrainResult, _Mapping]] = ...) -> None: ...

class DrainResult(_message.Message):
    __slots__ = ("node", "changed", "disconnected", "dry_run")
    NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DISCONNECTED_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    node: str
    changed: bool
    disconnected: int
    dry_run: bool
    def __init__(self, node: _Optional[str] = ..., changed: _Optional[bool] = ..., disconnected: _Optional[int] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class RemoveNodeRequest(_message.Message):
    __slots__ = ("node", "accept_loss", "dry_run")
    NODE_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_LOSS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    node: str
    accept_loss: bool
    dry_run: bool
    def __init__(self, node: _Optional[str] = ..., accept_loss: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class RemoveNodeResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: _cluster_pb2.LeaveProgress
    result: RemoveResult
    def __init__(self, progress: _Optional[_Union[_cluster_pb2.LeaveProgress, _Mapping]] = ..., result: _Optional[_Union[RemoveResult, _Mapping]] = ...) -> None: ...

class RemoveResult(_message.Message):
    __slots__ = ("node", "changed", "running", "clients", "durable_sessions", "queued_messages", "members", "dry_run", "witness", "remaining_witnesses")
    NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_FIELD_NUMBER: _ClassVar[int]
    DURABLE_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    QUEUED_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    WITNESS_FIELD_NUMBER: _ClassVar[int]
    REMAINING_WITNESSES_FIELD_NUMBER: _ClassVar[int]
    node: str
    changed: bool
    running: bool
    clients: int
    durable_sessions: int
    queued_messages: int
    members: _containers.RepeatedScalarFieldContainer[str]
    dry_run: bool
    witness: bool
    remaining_witnesses: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node: _Optional[str] = ..., changed: _Optional[bool] = ..., running: _Optional[bool] = ..., clients: _Optional[int] = ..., durable_sessions: _Optional[int] = ..., queued_messages: _Optional[int] = ..., members: _Optional[_Iterable[str]] = ..., dry_run: _Optional[bool] = ..., witness: _Optional[bool] = ..., remaining_witnesses: _Optional[_Iterable[str]] = ...) -> None: ...

class ReplaceNodeRequest(_message.Message):
    __slots__ = ("node", "dry_run")
    NODE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    node: str
    dry_run: bool
    def __init__(self, node: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class ReplaceNodeResponse(_message.Message):
    __slots__ = ("step", "result")
    STEP_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    step: str
    result: ReplaceResult
    def __init__(self, step: _Optional[str] = ..., result: _Optional[_Union[ReplaceResult, _Mapping]] = ...) -> None: ...

class ReplaceResult(_message.Message):
    __slots__ = ("node", "changed", "dry_run", "durable_sessions", "copy_holder", "loss", "recovered", "recovering", "witness")
    NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    DURABLE_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    COPY_HOLDER_FIELD_NUMBER: _ClassVar[int]
    LOSS_FIELD_NUMBER: _ClassVar[int]
    RECOVERED_FIELD_NUMBER: _ClassVar[int]
    RECOVERING_FIELD_NUMBER: _ClassVar[int]
    WITNESS_FIELD_NUMBER: _ClassVar[int]
    node: str
    changed: bool
    dry_run: bool
    durable_sessions: int
    copy_holder: str
    loss: ReplaceLoss
    recovered: CopyContents
    recovering: bool
    witness: bool
    def __init__(self, node: _Optional[str] = ..., changed: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., durable_sessions: _Optional[int] = ..., copy_holder: _Optional[str] = ..., loss: _Optional[_Union[ReplaceLoss, str]] = ..., recovered: _Optional[_Union[CopyContents, _Mapping]] = ..., recovering: _Optional[bool] = ..., witness: _Optional[bool] = ...) -> None: ...

class CopyContents(_message.Message):
    __slots__ = ("messages", "jobs", "dead_letters")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    messages: int
    jobs: int
    dead_letters: int
    def __init__(self, messages: _Optional[int] = ..., jobs: _Optional[int] = ..., dead_letters: _Optional[int] = ...) -> None: ...

class RebalanceClusterRequest(_message.Message):
    __slots__ = ("rate", "tolerance_percent", "redirects", "dry_run", "step")
    RATE_FIELD_NUMBER: _ClassVar[int]
    TOLERANCE_PERCENT_FIELD_NUMBER: _ClassVar[int]
    REDIRECTS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    rate: int
    tolerance_percent: int
    redirects: _containers.RepeatedCompositeFieldContainer[NodeAddress]
    dry_run: bool
    step: RebalanceStep
    def __init__(self, rate: _Optional[int] = ..., tolerance_percent: _Optional[int] = ..., redirects: _Optional[_Iterable[_Union[NodeAddress, _Mapping]]] = ..., dry_run: _Optional[bool] = ..., step: _Optional[_Union[RebalanceStep, _Mapping]] = ...) -> None: ...

class NodeAddress(_message.Message):
    __slots__ = ("node", "address")
    NODE_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    node: str
    address: str
    def __init__(self, node: _Optional[str] = ..., address: _Optional[str] = ...) -> None: ...

class RebalanceStep(_message.Message):
    __slots__ = ("count", "min_age", "redirect")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    MIN_AGE_FIELD_NUMBER: _ClassVar[int]
    REDIRECT_FIELD_NUMBER: _ClassVar[int]
    count: int
    min_age: _duration_pb2.Duration
    redirect: str
    def __init__(self, count: _Optional[int] = ..., min_age: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., redirect: _Optional[str] = ...) -> None: ...

class RebalanceClusterResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: _bulk_pb2.JobProgress
    result: RebalanceResult
    def __init__(self, progress: _Optional[_Union[_bulk_pb2.JobProgress, _Mapping]] = ..., result: _Optional[_Union[RebalanceResult, _Mapping]] = ...) -> None: ...

class RebalanceResult(_message.Message):
    __slots__ = ("nodes", "disconnected", "balanced", "dry_run")
    NODES_FIELD_NUMBER: _ClassVar[int]
    DISCONNECTED_FIELD_NUMBER: _ClassVar[int]
    BALANCED_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[NodeBalance]
    disconnected: int
    balanced: bool
    dry_run: bool
    def __init__(self, nodes: _Optional[_Iterable[_Union[NodeBalance, _Mapping]]] = ..., disconnected: _Optional[int] = ..., balanced: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class NodeBalance(_message.Message):
    __slots__ = ("node", "before", "after", "disconnected")
    NODE_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    DISCONNECTED_FIELD_NUMBER: _ClassVar[int]
    node: str
    before: int
    after: int
    disconnected: int
    def __init__(self, node: _Optional[str] = ..., before: _Optional[int] = ..., after: _Optional[int] = ..., disconnected: _Optional[int] = ...) -> None: ...
