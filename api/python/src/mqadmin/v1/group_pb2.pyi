import datetime

from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf import timestamp_pb2 as _timestamp_pb2
from mqadmin.v1 import effect_pb2 as _effect_pb2
from mqadmin.v1 import history_pb2 as _history_pb2
from mqadmin.v1 import options_pb2 as _options_pb2
from mqadmin.v1 import query_pb2 as _query_pb2
from mqadmin.v1 import retain_pb2 as _retain_pb2
from mqadmin.v1 import step_pb2 as _step_pb2
from mqadmin.v1 import wait_pb2 as _wait_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GroupSettings(_message.Message):
    __slots__ = ("max_messages", "max_bytes", "overflow", "delivery_limit", "ack_timeout", "message_expiry", "window", "policy", "paused", "retry_delay", "max_retry_delay", "on_reject", "unconfirmed", "dead_overflow", "unconfirmed_overflow", "history", "key_window", "key_field")
    MAX_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    OVERFLOW_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_LIMIT_FIELD_NUMBER: _ClassVar[int]
    ACK_TIMEOUT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_EXPIRY_FIELD_NUMBER: _ClassVar[int]
    WINDOW_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    RETRY_DELAY_FIELD_NUMBER: _ClassVar[int]
    MAX_RETRY_DELAY_FIELD_NUMBER: _ClassVar[int]
    ON_REJECT_FIELD_NUMBER: _ClassVar[int]
    UNCONFIRMED_FIELD_NUMBER: _ClassVar[int]
    DEAD_OVERFLOW_FIELD_NUMBER: _ClassVar[int]
    UNCONFIRMED_OVERFLOW_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    KEY_WINDOW_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_FIELD_NUMBER: _ClassVar[int]
    max_messages: int
    max_bytes: int
    overflow: str
    delivery_limit: int
    ack_timeout: _duration_pb2.Duration
    message_expiry: _duration_pb2.Duration
    window: int
    policy: str
    paused: bool
    retry_delay: _duration_pb2.Duration
    max_retry_delay: _duration_pb2.Duration
    on_reject: str
    unconfirmed: str
    dead_overflow: str
    unconfirmed_overflow: str
    history: _duration_pb2.Duration
    key_window: _duration_pb2.Duration
    key_field: str
    def __init__(self, max_messages: _Optional[int] = ..., max_bytes: _Optional[int] = ..., overflow: _Optional[str] = ..., delivery_limit: _Optional[int] = ..., ack_timeout: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., message_expiry: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., window: _Optional[int] = ..., policy: _Optional[str] = ..., paused: _Optional[bool] = ..., retry_delay: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., max_retry_delay: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., on_reject: _Optional[str] = ..., unconfirmed: _Optional[str] = ..., dead_overflow: _Optional[str] = ..., unconfirmed_overflow: _Optional[str] = ..., history: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., key_window: _Optional[_Union[datetime.timedelta, _duration_pb2.Duration, _Mapping]] = ..., key_field: _Optional[str] = ...) -> None: ...

class Group(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "declared", "settings", "members", "online_members", "waiting", "waiting_bytes", "in_flight", "accepted", "completed", "dead", "dropped", "refused", "dead_letters", "oldest_seconds", "in_rate", "out_rate", "growth_rate", "empty_in_seconds", "full_in_seconds", "partitions", "stalled_members", "verdict", "retrying", "retrying_bytes", "moved", "repeated", "cancelled", "unconfirmed", "next_retry_seconds", "dead_letter_bytes", "last_unconfirmed_seconds", "qos0_member_count", "qos0_members", "publishing_members", "single_job_members", "limited_members", "sink_type", "sink_runners", "unfinished", "retired", "new_topic", "last_dead_seconds", "failing_members", "history_gap", "owner", "attempts", "paused_growth", "paused_growth_seconds")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    DECLARED_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    ONLINE_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    WAITING_BYTES_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    ACCEPTED_FIELD_NUMBER: _ClassVar[int]
    COMPLETED_FIELD_NUMBER: _ClassVar[int]
    DEAD_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    OLDEST_SECONDS_FIELD_NUMBER: _ClassVar[int]
    IN_RATE_FIELD_NUMBER: _ClassVar[int]
    OUT_RATE_FIELD_NUMBER: _ClassVar[int]
    GROWTH_RATE_FIELD_NUMBER: _ClassVar[int]
    EMPTY_IN_SECONDS_FIELD_NUMBER: _ClassVar[int]
    FULL_IN_SECONDS_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    STALLED_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    VERDICT_FIELD_NUMBER: _ClassVar[int]
    RETRYING_FIELD_NUMBER: _ClassVar[int]
    RETRYING_BYTES_FIELD_NUMBER: _ClassVar[int]
    MOVED_FIELD_NUMBER: _ClassVar[int]
    REPEATED_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    UNCONFIRMED_FIELD_NUMBER: _ClassVar[int]
    NEXT_RETRY_SECONDS_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_BYTES_FIELD_NUMBER: _ClassVar[int]
    LAST_UNCONFIRMED_SECONDS_FIELD_NUMBER: _ClassVar[int]
    QOS0_MEMBER_COUNT_FIELD_NUMBER: _ClassVar[int]
    QOS0_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    PUBLISHING_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    SINGLE_JOB_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    LIMITED_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    SINK_TYPE_FIELD_NUMBER: _ClassVar[int]
    SINK_RUNNERS_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_FIELD_NUMBER: _ClassVar[int]
    RETIRED_FIELD_NUMBER: _ClassVar[int]
    NEW_TOPIC_FIELD_NUMBER: _ClassVar[int]
    LAST_DEAD_SECONDS_FIELD_NUMBER: _ClassVar[int]
    FAILING_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_GAP_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    PAUSED_GROWTH_FIELD_NUMBER: _ClassVar[int]
    PAUSED_GROWTH_SECONDS_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    declared: bool
    settings: GroupSettings
    members: int
    online_members: int
    waiting: int
    waiting_bytes: int
    in_flight: int
    accepted: int
    completed: int
    dead: int
    dropped: int
    refused: int
    dead_letters: int
    oldest_seconds: float
    in_rate: float
    out_rate: float
    growth_rate: float
    empty_in_seconds: float
    full_in_seconds: float
    partitions: _containers.RepeatedCompositeFieldContainer[GroupPartition]
    stalled_members: _containers.RepeatedCompositeFieldContainer[GroupMember]
    verdict: _containers.RepeatedCompositeFieldContainer[GroupFinding]
    retrying: int
    retrying_bytes: int
    moved: int
    repeated: int
    cancelled: int
    unconfirmed: int
    next_retry_seconds: float
    dead_letter_bytes: int
    last_unconfirmed_seconds: float
    qos0_member_count: int
    qos0_members: _containers.RepeatedCompositeFieldContainer[GroupMember]
    publishing_members: int
    single_job_members: int
    limited_members: _containers.RepeatedCompositeFieldContainer[GroupMember]
    sink_type: str
    sink_runners: _containers.RepeatedCompositeFieldContainer[SinkRunner]
    unfinished: int
    retired: bool
    new_topic: str
    last_dead_seconds: float
    failing_members: _containers.RepeatedCompositeFieldContainer[GroupMember]
    history_gap: _history_pb2.HistoryGap
    owner: str
    attempts: GroupAttempts
    paused_growth: int
    paused_growth_seconds: float
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., declared: _Optional[bool] = ..., settings: _Optional[_Union[GroupSettings, _Mapping]] = ..., members: _Optional[int] = ..., online_members: _Optional[int] = ..., waiting: _Optional[int] = ..., waiting_bytes: _Optional[int] = ..., in_flight: _Optional[int] = ..., accepted: _Optional[int] = ..., completed: _Optional[int] = ..., dead: _Optional[int] = ..., dropped: _Optional[int] = ..., refused: _Optional[int] = ..., dead_letters: _Optional[int] = ..., oldest_seconds: _Optional[float] = ..., in_rate: _Optional[float] = ..., out_rate: _Optional[float] = ..., growth_rate: _Optional[float] = ..., empty_in_seconds: _Optional[float] = ..., full_in_seconds: _Optional[float] = ..., partitions: _Optional[_Iterable[_Union[GroupPartition, _Mapping]]] = ..., stalled_members: _Optional[_Iterable[_Union[GroupMember, _Mapping]]] = ..., verdict: _Optional[_Iterable[_Union[GroupFinding, _Mapping]]] = ..., retrying: _Optional[int] = ..., retrying_bytes: _Optional[int] = ..., moved: _Optional[int] = ..., repeated: _Optional[int] = ..., cancelled: _Optional[int] = ..., unconfirmed: _Optional[int] = ..., next_retry_seconds: _Optional[float] = ..., dead_letter_bytes: _Optional[int] = ..., last_unconfirmed_seconds: _Optional[float] = ..., qos0_member_count: _Optional[int] = ..., qos0_members: _Optional[_Iterable[_Union[GroupMember, _Mapping]]] = ..., publishing_members: _Optional[int] = ..., single_job_members: _Optional[int] = ..., limited_members: _Optional[_Iterable[_Union[GroupMember, _Mapping]]] = ..., sink_type: _Optional[str] = ..., sink_runners: _Optional[_Iterable[_Union[SinkRunner, _Mapping]]] = ..., unfinished: _Optional[int] = ..., retired: _Optional[bool] = ..., new_topic: _Optional[str] = ..., last_dead_seconds: _Optional[float] = ..., failing_members: _Optional[_Iterable[_Union[GroupMember, _Mapping]]] = ..., history_gap: _Optional[_Union[_history_pb2.HistoryGap, _Mapping]] = ..., owner: _Optional[str] = ..., attempts: _Optional[_Union[GroupAttempts, _Mapping]] = ..., paused_growth: _Optional[int] = ..., paused_growth_seconds: _Optional[float] = ...) -> None: ...

class GroupAttempts(_message.Message):
    __slots__ = ("failed", "success_seconds", "last_failure", "failing_seconds", "failed_jobs_seconds", "failed_attempts_seconds")
    FAILED_FIELD_NUMBER: _ClassVar[int]
    SUCCESS_SECONDS_FIELD_NUMBER: _ClassVar[int]
    LAST_FAILURE_FIELD_NUMBER: _ClassVar[int]
    FAILING_SECONDS_FIELD_NUMBER: _ClassVar[int]
    FAILED_JOBS_SECONDS_FIELD_NUMBER: _ClassVar[int]
    FAILED_ATTEMPTS_SECONDS_FIELD_NUMBER: _ClassVar[int]
    failed: int
    success_seconds: float
    last_failure: GroupFailure
    failing_seconds: float
    failed_jobs_seconds: float
    failed_attempts_seconds: float
    def __init__(self, failed: _Optional[int] = ..., success_seconds: _Optional[float] = ..., last_failure: _Optional[_Union[GroupFailure, _Mapping]] = ..., failing_seconds: _Optional[float] = ..., failed_jobs_seconds: _Optional[float] = ..., failed_attempts_seconds: _Optional[float] = ...) -> None: ...

class GroupFailure(_message.Message):
    __slots__ = ("cause", "error", "client_id", "node", "age_seconds")
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    AGE_SECONDS_FIELD_NUMBER: _ClassVar[int]
    cause: str
    error: str
    client_id: str
    node: str
    age_seconds: float
    def __init__(self, cause: _Optional[str] = ..., error: _Optional[str] = ..., client_id: _Optional[str] = ..., node: _Optional[str] = ..., age_seconds: _Optional[float] = ...) -> None: ...

class SinkRunner(_message.Message):
    __slots__ = ("node", "state", "state_seconds", "error", "error_seconds", "failing_seconds", "success_seconds", "slowdown", "upkeep_error")
    NODE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STATE_SECONDS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ERROR_SECONDS_FIELD_NUMBER: _ClassVar[int]
    FAILING_SECONDS_FIELD_NUMBER: _ClassVar[int]
    SUCCESS_SECONDS_FIELD_NUMBER: _ClassVar[int]
    SLOWDOWN_FIELD_NUMBER: _ClassVar[int]
    UPKEEP_ERROR_FIELD_NUMBER: _ClassVar[int]
    node: str
    state: str
    state_seconds: float
    error: str
    error_seconds: float
    failing_seconds: float
    success_seconds: float
    slowdown: str
    upkeep_error: str
    def __init__(self, node: _Optional[str] = ..., state: _Optional[str] = ..., state_seconds: _Optional[float] = ..., error: _Optional[str] = ..., error_seconds: _Optional[float] = ..., failing_seconds: _Optional[float] = ..., success_seconds: _Optional[float] = ..., slowdown: _Optional[str] = ..., upkeep_error: _Optional[str] = ...) -> None: ...

class GroupFinding(_message.Message):
    __slots__ = ("kind", "is_problem", "text", "help", "command", "steps")
    KIND_FIELD_NUMBER: _ClassVar[int]
    IS_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    HELP_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    kind: str
    is_problem: bool
    text: str
    help: str
    command: str
    steps: _containers.RepeatedCompositeFieldContainer[_step_pb2.Step]
    def __init__(self, kind: _Optional[str] = ..., is_problem: _Optional[bool] = ..., text: _Optional[str] = ..., help: _Optional[str] = ..., command: _Optional[str] = ..., steps: _Optional[_Iterable[_Union[_step_pb2.Step, _Mapping]]] = ...) -> None: ...

class GroupPartition(_message.Message):
    __slots__ = ("node", "waiting", "waiting_bytes", "in_flight", "dead_letters", "max_messages", "max_bytes", "full_in_seconds", "retrying", "retrying_bytes", "dead_letter_bytes", "held", "held_for", "dead_letters_full", "look_ahead_full", "held_seconds", "waits")
    NODE_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    WAITING_BYTES_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    MAX_MESSAGES_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    FULL_IN_SECONDS_FIELD_NUMBER: _ClassVar[int]
    RETRYING_FIELD_NUMBER: _ClassVar[int]
    RETRYING_BYTES_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_BYTES_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    HELD_FOR_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FULL_FIELD_NUMBER: _ClassVar[int]
    LOOK_AHEAD_FULL_FIELD_NUMBER: _ClassVar[int]
    HELD_SECONDS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    node: str
    waiting: int
    waiting_bytes: int
    in_flight: int
    dead_letters: int
    max_messages: int
    max_bytes: int
    full_in_seconds: float
    retrying: int
    retrying_bytes: int
    dead_letter_bytes: int
    held: int
    held_for: str
    dead_letters_full: bool
    look_ahead_full: bool
    held_seconds: float
    waits: _containers.RepeatedCompositeFieldContainer[_wait_pb2.Wait]
    def __init__(self, node: _Optional[str] = ..., waiting: _Optional[int] = ..., waiting_bytes: _Optional[int] = ..., in_flight: _Optional[int] = ..., dead_letters: _Optional[int] = ..., max_messages: _Optional[int] = ..., max_bytes: _Optional[int] = ..., full_in_seconds: _Optional[float] = ..., retrying: _Optional[int] = ..., retrying_bytes: _Optional[int] = ..., dead_letter_bytes: _Optional[int] = ..., held: _Optional[int] = ..., held_for: _Optional[str] = ..., dead_letters_full: _Optional[bool] = ..., look_ahead_full: _Optional[bool] = ..., held_seconds: _Optional[float] = ..., waits: _Optional[_Iterable[_Union[_wait_pb2.Wait, _Mapping]]] = ...) -> None: ...

class GroupMember(_message.Message):
    __slots__ = ("client_id", "node", "is_online", "window", "in_flight", "completed", "out_rate", "oldest_seconds", "silent_seconds", "qos", "is_publishing", "error", "window_limit")
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    IS_ONLINE_FIELD_NUMBER: _ClassVar[int]
    WINDOW_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    COMPLETED_FIELD_NUMBER: _ClassVar[int]
    OUT_RATE_FIELD_NUMBER: _ClassVar[int]
    OLDEST_SECONDS_FIELD_NUMBER: _ClassVar[int]
    SILENT_SECONDS_FIELD_NUMBER: _ClassVar[int]
    QOS_FIELD_NUMBER: _ClassVar[int]
    IS_PUBLISHING_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    WINDOW_LIMIT_FIELD_NUMBER: _ClassVar[int]
    client_id: str
    node: str
    is_online: bool
    window: int
    in_flight: int
    completed: int
    out_rate: float
    oldest_seconds: float
    silent_seconds: float
    qos: int
    is_publishing: bool
    error: str
    window_limit: str
    def __init__(self, client_id: _Optional[str] = ..., node: _Optional[str] = ..., is_online: _Optional[bool] = ..., window: _Optional[int] = ..., in_flight: _Optional[int] = ..., completed: _Optional[int] = ..., out_rate: _Optional[float] = ..., oldest_seconds: _Optional[float] = ..., silent_seconds: _Optional[float] = ..., qos: _Optional[int] = ..., is_publishing: _Optional[bool] = ..., error: _Optional[str] = ..., window_limit: _Optional[str] = ...) -> None: ...

class GroupJob(_message.Message):
    __slots__ = ("id", "node", "topic", "payload", "payload_size", "accepted_at", "attempts", "reason", "member", "dead_at", "code", "expires_at", "properties", "properties_omitted", "group", "group_topic", "mountpoint", "error", "due_at", "outcome", "job_id", "state", "job_key", "key_status", "failed_member")
    ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_SIZE_FIELD_NUMBER: _ClassVar[int]
    ACCEPTED_AT_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    DEAD_AT_FIELD_NUMBER: _ClassVar[int]
    CODE_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_OMITTED_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    DUE_AT_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    JOB_KEY_FIELD_NUMBER: _ClassVar[int]
    KEY_STATUS_FIELD_NUMBER: _ClassVar[int]
    FAILED_MEMBER_FIELD_NUMBER: _ClassVar[int]
    id: str
    node: str
    topic: str
    payload: bytes
    payload_size: int
    accepted_at: _timestamp_pb2.Timestamp
    attempts: int
    reason: str
    member: str
    dead_at: _timestamp_pb2.Timestamp
    code: int
    expires_at: _timestamp_pb2.Timestamp
    properties: _retain_pb2.MessageProperties
    properties_omitted: bool
    group: str
    group_topic: str
    mountpoint: str
    error: str
    due_at: _timestamp_pb2.Timestamp
    outcome: str
    job_id: str
    state: str
    job_key: str
    key_status: str
    failed_member: str
    def __init__(self, id: _Optional[str] = ..., node: _Optional[str] = ..., topic: _Optional[str] = ..., payload: _Optional[bytes] = ..., payload_size: _Optional[int] = ..., accepted_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., attempts: _Optional[int] = ..., reason: _Optional[str] = ..., member: _Optional[str] = ..., dead_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., code: _Optional[int] = ..., expires_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., properties: _Optional[_Union[_retain_pb2.MessageProperties, _Mapping]] = ..., properties_omitted: _Optional[bool] = ..., group: _Optional[str] = ..., group_topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., error: _Optional[str] = ..., due_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., outcome: _Optional[str] = ..., job_id: _Optional[str] = ..., state: _Optional[str] = ..., job_key: _Optional[str] = ..., key_status: _Optional[str] = ..., failed_member: _Optional[str] = ...) -> None: ...

class GroupSample(_message.Message):
    __slots__ = ("age_seconds", "in_rate", "out_rate", "waiting", "nodes")
    AGE_SECONDS_FIELD_NUMBER: _ClassVar[int]
    IN_RATE_FIELD_NUMBER: _ClassVar[int]
    OUT_RATE_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    age_seconds: int
    in_rate: float
    out_rate: float
    waiting: int
    nodes: int
    def __init__(self, age_seconds: _Optional[int] = ..., in_rate: _Optional[float] = ..., out_rate: _Optional[float] = ..., waiting: _Optional[int] = ..., nodes: _Optional[int] = ...) -> None: ...

class ShowGroupsRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "limit", "page_token", "ranked", "local_only")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    RANKED_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    limit: int
    page_token: str
    ranked: bool
    local_only: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., ranked: _Optional[bool] = ..., local_only: _Optional[bool] = ...) -> None: ...

class ShowGroupsResponse(_message.Message):
    __slots__ = ("groups", "next_page_token", "failures")
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[Group]
    next_page_token: str
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, groups: _Optional[_Iterable[_Union[Group, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class InspectGroupRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "history", "local_only", "job_id")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    history: bool
    local_only: bool
    job_id: str
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., history: _Optional[bool] = ..., local_only: _Optional[bool] = ..., job_id: _Optional[str] = ...) -> None: ...

class InspectGroupResponse(_message.Message):
    __slots__ = ("group", "members", "oldest_jobs", "history", "failures", "taken_over_nodes", "retrying_jobs")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    OLDEST_JOBS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    TAKEN_OVER_NODES_FIELD_NUMBER: _ClassVar[int]
    RETRYING_JOBS_FIELD_NUMBER: _ClassVar[int]
    group: Group
    members: _containers.RepeatedCompositeFieldContainer[GroupMember]
    oldest_jobs: _containers.RepeatedCompositeFieldContainer[GroupJob]
    history: _containers.RepeatedCompositeFieldContainer[GroupSample]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    taken_over_nodes: _containers.RepeatedScalarFieldContainer[str]
    retrying_jobs: _containers.RepeatedCompositeFieldContainer[GroupJob]
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ..., members: _Optional[_Iterable[_Union[GroupMember, _Mapping]]] = ..., oldest_jobs: _Optional[_Iterable[_Union[GroupJob, _Mapping]]] = ..., history: _Optional[_Iterable[_Union[GroupSample, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., taken_over_nodes: _Optional[_Iterable[str]] = ..., retrying_jobs: _Optional[_Iterable[_Union[GroupJob, _Mapping]]] = ...) -> None: ...

class AddGroupRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "settings", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    settings: GroupSettings
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., settings: _Optional[_Union[GroupSettings, _Mapping]] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class AddGroupResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class SetGroupRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "settings", "dry_run", "local_only", "new_topic")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    NEW_TOPIC_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    settings: GroupSettings
    dry_run: bool
    local_only: bool
    new_topic: str
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., settings: _Optional[_Union[GroupSettings, _Mapping]] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ..., new_topic: _Optional[str] = ...) -> None: ...

class SetGroupResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class DeleteGroupRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class DeleteGroupResponse(_message.Message):
    __slots__ = ("effect",)
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ...) -> None: ...

class PurgeGroupRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "dry_run", "local_only", "message_topic", "until")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    dry_run: bool
    local_only: bool
    message_topic: str
    until: _timestamp_pb2.Timestamp
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ..., message_topic: _Optional[str] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class PurgeGroupResponse(_message.Message):
    __slots__ = ("effect", "failures")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class ShowDeadLettersRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "id", "limit", "page_token", "local_only", "reason", "message_topic", "since", "until", "outcome")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    id: str
    limit: int
    page_token: str
    local_only: bool
    reason: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    outcome: str
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., local_only: _Optional[bool] = ..., reason: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., outcome: _Optional[str] = ...) -> None: ...

class ShowDeadLettersResponse(_message.Message):
    __slots__ = ("dead_letters", "next_page_token", "failures")
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    dead_letters: _containers.RepeatedCompositeFieldContainer[GroupJob]
    next_page_token: str
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, dead_letters: _Optional[_Iterable[_Union[GroupJob, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class ReplayDeadLettersRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "id", "dry_run", "local_only", "reason", "message_topic", "since", "until", "outcome")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    id: str
    dry_run: bool
    local_only: bool
    reason: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    outcome: str
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ..., reason: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., outcome: _Optional[str] = ...) -> None: ...

class ReplayDeadLettersResponse(_message.Message):
    __slots__ = ("effect", "failures", "skipped", "left")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    skipped: int
    left: int
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., skipped: _Optional[int] = ..., left: _Optional[int] = ...) -> None: ...

class DeleteDeadLettersRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "id", "dry_run", "local_only", "reason", "message_topic", "since", "until", "outcome")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    id: str
    dry_run: bool
    local_only: bool
    reason: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    outcome: str
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ..., reason: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., outcome: _Optional[str] = ...) -> None: ...

class DeleteDeadLettersResponse(_message.Message):
    __slots__ = ("effect", "failures")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class SearchDeadLettersRequest(_message.Message):
    __slots__ = ("topic", "mountpoint", "id", "limit", "page_token", "reason", "message_topic", "since", "until", "outcome")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOPIC_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    topic: str
    mountpoint: str
    id: str
    limit: int
    page_token: str
    reason: str
    message_topic: str
    since: _timestamp_pb2.Timestamp
    until: _timestamp_pb2.Timestamp
    outcome: str
    def __init__(self, topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., id: _Optional[str] = ..., limit: _Optional[int] = ..., page_token: _Optional[str] = ..., reason: _Optional[str] = ..., message_topic: _Optional[str] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., outcome: _Optional[str] = ...) -> None: ...

class SearchDeadLettersResponse(_message.Message):
    __slots__ = ("dead_letters", "next_page_token", "failures")
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    dead_letters: _containers.RepeatedCompositeFieldContainer[GroupJob]
    next_page_token: str
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, dead_letters: _Optional[_Iterable[_Union[GroupJob, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class MoveJobsRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "to", "to_topic", "dry_run", "local_only", "until")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    TO_TOPIC_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    to: str
    to_topic: str
    dry_run: bool
    local_only: bool
    until: _timestamp_pb2.Timestamp
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., to: _Optional[str] = ..., to_topic: _Optional[str] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class MoveJobsResponse(_message.Message):
    __slots__ = ("effect", "failures", "skipped", "left")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    skipped: int
    left: int
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ..., skipped: _Optional[int] = ..., left: _Optional[int] = ...) -> None: ...

class ReleaseJobsRequest(_message.Message):
    __slots__ = ("name", "topic", "mountpoint", "client_id", "dry_run", "local_only", "until")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ID_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic: str
    mountpoint: str
    client_id: str
    dry_run: bool
    local_only: bool
    until: _timestamp_pb2.Timestamp
    def __init__(self, name: _Optional[str] = ..., topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., client_id: _Optional[str] = ..., dry_run: _Optional[bool] = ..., local_only: _Optional[bool] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class ReleaseJobsResponse(_message.Message):
    __slots__ = ("effect", "failures")
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    effect: _effect_pb2.Effect
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, effect: _Optional[_Union[_effect_pb2.Effect, _Mapping]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class FindJobRequest(_message.Message):
    __slots__ = ("id", "name", "local_only")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    LOCAL_ONLY_FIELD_NUMBER: _ClassVar[int]
    id: str
    name: str
    local_only: bool
    def __init__(self, id: _Optional[str] = ..., name: _Optional[str] = ..., local_only: _Optional[bool] = ...) -> None: ...

class FindJobResponse(_message.Message):
    __slots__ = ("places", "failures")
    PLACES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    places: _containers.RepeatedCompositeFieldContainer[JobPlace]
    failures: _containers.RepeatedCompositeFieldContainer[_query_pb2.NodeFailure]
    def __init__(self, places: _Optional[_Iterable[_Union[JobPlace, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[_query_pb2.NodeFailure, _Mapping]]] = ...) -> None: ...

class JobPlace(_message.Message):
    __slots__ = ("state", "group", "group_topic", "mountpoint", "node", "job_id", "topic", "attempts", "member", "due_at", "dead_letter_id", "reason", "error")
    STATE_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_TOPIC_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    JOB_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    DUE_AT_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_ID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    state: str
    group: str
    group_topic: str
    mountpoint: str
    node: str
    job_id: str
    topic: str
    attempts: int
    member: str
    due_at: _timestamp_pb2.Timestamp
    dead_letter_id: str
    reason: str
    error: str
    def __init__(self, state: _Optional[str] = ..., group: _Optional[str] = ..., group_topic: _Optional[str] = ..., mountpoint: _Optional[str] = ..., node: _Optional[str] = ..., job_id: _Optional[str] = ..., topic: _Optional[str] = ..., attempts: _Optional[int] = ..., member: _Optional[str] = ..., due_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., dead_letter_id: _Optional[str] = ..., reason: _Optional[str] = ..., error: _Optional[str] = ...) -> None: ...
