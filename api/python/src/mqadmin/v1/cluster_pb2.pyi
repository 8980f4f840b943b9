import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import node_pb2 as _node_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import wait_pb2 as _wait_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PartingKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PARTING_KIND_UNSPECIFIED: _ClassVar[PartingKind]
    PARTING_KIND_GIVEN_UP: _ClassVar[PartingKind]
    PARTING_KIND_DIVERGED: _ClassVar[PartingKind]

class MemberRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MEMBER_ROLE_UNSPECIFIED: _ClassVar[MemberRole]
    MEMBER_ROLE_LEADER: _ClassVar[MemberRole]
    MEMBER_ROLE_VOTER: _ClassVar[MemberRole]
    MEMBER_ROLE_NON_VOTER: _ClassVar[MemberRole]

class LinkProblemKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LINK_PROBLEM_KIND_UNSPECIFIED: _ClassVar[LinkProblemKind]
    LINK_PROBLEM_KIND_NOT_LISTENING: _ClassVar[LinkProblemKind]
    LINK_PROBLEM_KIND_NO_ANSWER: _ClassVar[LinkProblemKind]
    LINK_PROBLEM_KIND_COOKIE: _ClassVar[LinkProblemKind]
    LINK_PROBLEM_KIND_CERTIFICATE: _ClassVar[LinkProblemKind]
    LINK_PROBLEM_KIND_NEW_DISK: _ClassVar[LinkProblemKind]
    LINK_PROBLEM_KIND_REFUSED: _ClassVar[LinkProblemKind]
    LINK_PROBLEM_KIND_TOO_OLD: _ClassVar[LinkProblemKind]
    LINK_PROBLEM_KIND_CUT_OFF: _ClassVar[LinkProblemKind]

class CopyState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    COPY_STATE_UNSPECIFIED: _ClassVar[CopyState]
    COPY_STATE_CURRENT: _ClassVar[CopyState]
    COPY_STATE_CATCHING_UP: _ClassVar[CopyState]
    COPY_STATE_HOLDER_DOWN: _ClassVar[CopyState]

class JoinPhase(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    JOIN_PHASE_UNSPECIFIED: _ClassVar[JoinPhase]
    JOIN_PHASE_CONNECT: _ClassVar[JoinPhase]
    JOIN_PHASE_CHECK: _ClassVar[JoinPhase]
    JOIN_PHASE_CATCH_UP: _ClassVar[JoinPhase]
    JOIN_PHASE_PROMOTE: _ClassVar[JoinPhase]
    JOIN_PHASE_MERGE: _ClassVar[JoinPhase]

class Risk(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RISK_UNSPECIFIED: _ClassVar[Risk]
    RISK_QUORUM_LOSS: _ClassVar[Risk]

class LeavePhase(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LEAVE_PHASE_UNSPECIFIED: _ClassVar[LeavePhase]
    LEAVE_PHASE_CORDON: _ClassVar[LeavePhase]
    LEAVE_PHASE_DRAIN: _ClassVar[LeavePhase]
    LEAVE_PHASE_MIGRATE: _ClassVar[LeavePhase]
    LEAVE_PHASE_REMOVE: _ClassVar[LeavePhase]

class LeaveOutcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LEAVE_OUTCOME_UNSPECIFIED: _ClassVar[LeaveOutcome]
    LEAVE_OUTCOME_CORDONED: _ClassVar[LeaveOutcome]
    LEAVE_OUTCOME_LEFT: _ClassVar[LeaveOutcome]
    LEAVE_OUTCOME_FORGOTTEN: _ClassVar[LeaveOutcome]
    LEAVE_OUTCOME_RETURNED: _ClassVar[LeaveOutcome]
PARTING_KIND_UNSPECIFIED: PartingKind
PARTING_KIND_GIVEN_UP: PartingKind
PARTING_KIND_DIVERGED: PartingKind
MEMBER_ROLE_UNSPECIFIED: MemberRole
MEMBER_ROLE_LEADER: MemberRole
MEMBER_ROLE_VOTER: MemberRole
MEMBER_ROLE_NON_VOTER: MemberRole
LINK_PROBLEM_KIND_UNSPECIFIED: LinkProblemKind
LINK_PROBLEM_KIND_NOT_LISTENING: LinkProblemKind
LINK_PROBLEM_KIND_NO_ANSWER: LinkProblemKind
LINK_PROBLEM_KIND_COOKIE: LinkProblemKind
LINK_PROBLEM_KIND_CERTIFICATE: LinkProblemKind
LINK_PROBLEM_KIND_NEW_DISK: LinkProblemKind
LINK_PROBLEM_KIND_REFUSED: LinkProblemKind
LINK_PROBLEM_KIND_TOO_OLD: LinkProblemKind
LINK_PROBLEM_KIND_CUT_OFF: LinkProblemKind
COPY_STATE_UNSPECIFIED: CopyState
COPY_STATE_CURRENT: CopyState
COPY_STATE_CATCHING_UP: CopyState
COPY_STATE_HOLDER_DOWN: CopyState
JOIN_PHASE_UNSPECIFIED: JoinPhase
JOIN_PHASE_CONNECT: JoinPhase
JOIN_PHASE_CHECK: JoinPhase
JOIN_PHASE_CATCH_UP: JoinPhase
JOIN_PHASE_PROMOTE: JoinPhase
JOIN_PHASE_MERGE: JoinPhase
RISK_UNSPECIFIED: Risk
RISK_QUORUM_LOSS: Risk
LEAVE_PHASE_UNSPECIFIED: LeavePhase
LEAVE_PHASE_CORDON: LeavePhase
LEAVE_PHASE_DRAIN: LeavePhase
LEAVE_PHASE_MIGRATE: LeavePhase
LEAVE_PHASE_REMOVE: LeavePhase
LEAVE_OUTCOME_UNSPECIFIED: LeaveOutcome
LEAVE_OUTCOME_CORDONED: LeaveOutcome
LEAVE_OUTCOME_LEFT: LeaveOutcome
LEAVE_OUTCOME_FORGOTTEN: LeaveOutcome
LEAVE_OUTCOME_RETURNED: LeaveOutcome

class FinalizeUpgradeRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class FinalizeUpgradeResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class ShowClusterRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ShowClusterResponse(_message.Message):
    __slots__ = ("members", "node", "leader", "has_quorum", "cluster_id", "generation", "parted", "stop_reserved_by", "finalize_pending")
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    HAS_QUORUM_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    PARTED_FIELD_NUMBER: _ClassVar[int]
    STOP_RESERVED_BY_FIELD_NUMBER: _ClassVar[int]
    FINALIZE_PENDING_FIELD_NUMBER: _ClassVar[int]
    members: _containers.RepeatedCompositeFieldContainer[Member]
    node: str
    leader: str
    has_quorum: bool
    cluster_id: str
    generation: int
    parted: _containers.RepeatedCompositeFieldContainer[PartedNode]
    stop_reserved_by: str
    finalize_pending: bool
    def __init__(self, members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ..., node: _Optional[str] = ..., leader: _Optional[str] = ..., has_quorum: _Optional[bool] = ..., cluster_id: _Optional[str] = ..., generation: _Optional[int] = ..., parted: _Optional[_Iterable[_Union[PartedNode, _Mapping]]] = ..., stop_reserved_by: _Optional[str] = ..., finalize_pending: _Optional[bool] = ...) -> None: ...

class PartedNode(_message.Message):
    __slots__ = ("node", "kind", "generation", "discovery_node")
    NODE_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    DISCOVERY_NODE_FIELD_NUMBER: _ClassVar[int]
    node: str
    kind: PartingKind
    generation: int
    discovery_node: str
    def __init__(self, node: _Optional[str] = ..., kind: _Optional[_Union[PartingKind, str]] = ..., generation: _Optional[int] = ..., discovery_node: _Optional[str] = ...) -> None: ...

class Member(_message.Message):
    __slots__ = ("node", "running", "role", "applied", "lag", "version", "address", "node_id", "since", "cordoned", "diverged", "sessions", "queued", "ready", "spooled_bytes", "copy_holder", "copy_state", "not_ready_reasons", "autonomy", "copy_missing", "link_problem", "copy_stale", "copy_usable_at", "witness", "zone", "unreachable_witnesses", "lag_time", "slow_round_trip", "memory", "waits", "indirect_members")
    NODE_FIELD_NUMBER: _ClassVar[int]
    RUNNING_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    CORDONED_FIELD_NUMBER: _ClassVar[int]
    DIVERGED_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    QUEUED_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    SPOOLED_BYTES_FIELD_NUMBER: _ClassVar[int]
    COPY_HOLDER_FIELD_NUMBER: _ClassVar[int]
    COPY_STATE_FIELD_NUMBER: _ClassVar[int]
    NOT_READY_REASONS_FIELD_NUMBER: _ClassVar[int]
    AUTONOMY_FIELD_NUMBER: _ClassVar[int]
    COPY_MISSING_FIELD_NUMBER: _ClassVar[int]
    LINK_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    COPY_STALE_FIELD_NUMBER: _ClassVar[int]
    COPY_USABLE_AT_FIELD_NUMBER: _ClassVar[int]
    WITNESS_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_WITNESSES_FIELD_NUMBER: _ClassVar[int]
    LAG_TIME_FIELD_NUMBER: _ClassVar[int]
    SLOW_ROUND_TRIP_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    INDIRECT_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    node: str
    running: bool
    role: MemberRole
    applied: int
    lag: int
    version: str
    address: str
    node_id: str
    since: _timestamp_pb2.Timestamp
    cordoned: bool
    diverged: bool
    sessions: int
    queued: int
    ready: bool
    spooled_bytes: int
    copy_holder: str
    copy_state: CopyState
    not_ready_reasons: _containers.RepeatedCompositeFieldContainer[_node_pb2.NotReadyReason]
    autonomy: _node_pb2.Autonomy
    copy_missing: bool
    link_problem: LinkProblem
    copy_stale: bool
    copy_usable_at: _timestamp_pb2.Timestamp
    witness: bool
    zone: str
    unreachable_witnesses: _containers.RepeatedScalarFieldContainer[str]
    lag_time: _duration_pb2.Duration
    slow_round_trip: _duration_pb2.Duration
    memory: _node_pb2.NodeMemory
    waits: _containers.RepeatedCompositeFieldContainer[_wait_pb2.Wait]
    indirect_members: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node: _Optional[str] = ..., running: _Optional[bool] = ..., role: _Optional[_Union[MemberRole, str]] = ..., applied: _Optional[int] = ..., lag: _Optional[int] = ..., version: _Optional[str] = ..., address: _Optional[str] = ..., node_id: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., cordoned: _Optional[bool] = ..., diverged: _Optional[bool] = ..., sessions: _Optional[int] = ..., queued: _Optional[int] = ..., ready: _Optional[bool] = ..., spooled_bytes: _Optional[int] = ..., copy_holder: _Optional[str] = ..., copy_state: _Optional[_Union[CopyState, str]] = ..., not_ready_reasons: _Optional[_Iterable[_Union[_node_pb2.NotReadyReason, _Mapping]]] = ..., autonomy: _Optional[_Union[_node_pb2.Autonomy, _Mapping]] = ..., copy_missing: _Optional[bool] = ..., link_problem: _Optional[_Union[LinkProblem, _Mapping]] = ..., copy_stale: _Optional[bool] = ..., copy_usable_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., witness: _Optional[bool] = ..., zone: _Optional[str] = ..., unreachable_witnesses: _Optional[_Iterable[str]] = ..., lag_time: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., slow_round_trip: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., memory: _Optional[_Union[_node_pb2.NodeMemory, _Mapping]] = ..., waits: _Optional[_Iterable[_Union[_wait_pb2.Wait, _Mapping]]] = ..., indirect_members: _Optional[_Iterable[str]] = ...) -> None: ...

class LinkProblem(_message.Message):
    __slots__ = ("kind", "text")
    KIND_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    kind: LinkProblemKind
    text: str
    def __init__(self, kind: _Optional[_Union[LinkProblemKind, str]] = ..., text: _Optional[str] = ...) -> None: ...

class JoinClusterRequest(_message.Message):
    __slots__ = ("discovery_node", "dry_run")
    DISCOVERY_NODE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    discovery_node: str
    dry_run: bool
    def __init__(self, discovery_node: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class JoinClusterResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: JoinProgress
    result: JoinResult
    def __init__(self, progress: _Optional[_Union[JoinProgress, _Mapping]] = ..., result: _Optional[_Union[JoinResult, _Mapping]] = ...) -> None: ...

class JoinProgress(_message.Message):
    __slots__ = ("phase", "text", "done", "total")
    PHASE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    phase: JoinPhase
    text: str
    done: int
    total: int
    def __init__(self, phase: _Optional[_Union[JoinPhase, str]] = ..., text: _Optional[str] = ..., done: _Optional[int] = ..., total: _Optional[int] = ...) -> None: ...

class JoinResult(_message.Message):
    __slots__ = ("members", "dropped", "effect", "added", "saved_file", "joined_node", "has_witness")
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    ADDED_FIELD_NUMBER: _ClassVar[int]
    SAVED_FILE_FIELD_NUMBER: _ClassVar[int]
    JOINED_NODE_FIELD_NUMBER: _ClassVar[int]
    HAS_WITNESS_FIELD_NUMBER: _ClassVar[int]
    members: _containers.RepeatedScalarFieldContainer[str]
    dropped: _containers.RepeatedScalarFieldContainer[str]
    effect: _effect_pb2.Effect
    added: _containers.RepeatedScalarFieldContainer[str]
    saved_file: str
    joined_node: str
    has_witness: bool
    def __init__(self, members: _Optional[_Iterable[str]] = ..., dropped: _Optional[_Iterable[str]] = ..., effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., added: _Optional[_Iterable[str]] = ..., saved_file: _Optional[str] = ..., joined_node: _Optional[str] = ..., has_witness: _Optional[bool] = ...) -> None: ...

class LeaveClusterRequest(_message.Message):
    __slots__ = ("node", "kill_sessions", "summary_interval", "timeout", "accept_risks", "cancel", "dry_run")
    NODE_FIELD_NUMBER: _ClassVar[int]
    KILL_SESSIONS_FIELD_NUMBER: _ClassVar[int]
    SUMMARY_INTERVAL_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_RISKS_FIELD_NUMBER: _ClassVar[int]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    node: str
    kill_sessions: bool
    summary_interval: _duration_pb2.Duration
    timeout: _duration_pb2.Duration
    accept_risks: _containers.RepeatedScalarFieldContainer[Risk]
    cancel: bool
    dry_run: bool
    def __init__(self, node: _Optional[str] = ..., kill_sessions: _Optional[bool] = ..., summary_interval: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., timeout: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., accept_risks: _Optional[_Iterable[_Union[Risk, str]]] = ..., cancel: _Optional[bool] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class LeaveClusterResponse(_message.Message):
    __slots__ = ("progress", "result")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    progress: LeaveProgress
    result: LeaveResult
    def __init__(self, progress: _Optional[_Union[LeaveProgress, _Mapping]] = ..., result: _Optional[_Union[LeaveResult, _Mapping]] = ...) -> None: ...

class LeaveProgress(_message.Message):
    __slots__ = ("phase", "text", "sessions_online", "queues_done", "queues_total", "messages_done", "messages_total")
    PHASE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_ONLINE_FIELD_NUMBER: _ClassVar[int]
    QUEUES_DONE_FIELD_NUMBER: _ClassVar[int]
    QUEUES_TOTAL_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_DONE_FIELD_NUMBER: _ClassVar[int]
    MESSAGES_TOTAL_FIELD_NUMBER: _ClassVar[int]
    phase: LeavePhase
    text: str
    sessions_online: int
    queues_done: int
    queues_total: int
    messages_done: int
    messages_total: int
    def __init__(self, phase: _Optional[_Union[LeavePhase, str]] = ..., text: _Optional[str] = ..., sessions_online: _Optional[int] = ..., queues_done: _Optional[int] = ..., queues_total: _Optional[int] = ..., messages_done: _Optional[int] = ..., messages_total: _Optional[int] = ...) -> None: ...

class LeaveResult(_message.Message):
    __slots__ = ("outcome", "members", "effect")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    outcome: LeaveOutcome
    members: _containers.RepeatedScalarFieldContainer[str]
    effect: _effect_pb2.Effect
    def __init__(self, outcome: _Optional[_Union[LeaveOutcome, str]] = ..., members: _Optional[_Iterable[str]] = ..., effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class PlanRecoveryRequest(_message.Message):
    __slots__ = ("node",)
    NODE_FIELD_NUMBER: _ClassVar[int]
    node: str
    def __init__(self, node: _Optional[str] = ...) -> None: ...

class PlanRecoveryResponse(_message.Message):
    __slots__ = ("lost", "members", "complete")
    LOST_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    lost: _containers.RepeatedCompositeFieldContainer[LostMember]
    members: _containers.RepeatedScalarFieldContainer[str]
    complete: bool
    def __init__(self, lost: _Optional[_Iterable[_Union[LostMember, _Mapping]]] = ..., members: _Optional[_Iterable[str]] = ..., complete: _Optional[bool] = ...) -> None: ...

class LostMember(_message.Message):
    __slots__ = ("node", "last_contact", "sessions")
    NODE_FIELD_NUMBER: _ClassVar[int]
    LAST_CONTACT_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    node: str
    last_contact: _timestamp_pb2.Timestamp
    sessions: int
    def __init__(self, node: _Optional[str] = ..., last_contact: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., sessions: _Optional[int] = ...) -> None: ...
