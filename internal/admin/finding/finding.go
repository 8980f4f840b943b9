// Package finding lists the kinds of findings that doctor, the console and group inspect report.
//
// Each constant needs a row in internal/test/advice, which creates the condition and follows the advice.
package finding

import "strings"

// Kind identifies a finding in the API, so its value must not change after a release.
type Kind string

// Findings about the members of the cluster.
const (
	NoQuorum       Kind = "no_quorum"
	NodeDown       Kind = "node_down"
	NodeSilent     Kind = "node_silent"
	NodeRemoved    Kind = "node_removed"
	NodeDiverged   Kind = "node_diverged"
	NodeCordoned   Kind = "node_cordoned"
	CopyHolderDown Kind = "copy_holder_down"
	CopyBehind     Kind = "copy_behind"
	CopyRequired   Kind = "copy_required"
)

// Findings about netsplit settings that do not suit the size of the cluster.
const (
	PairWithoutFailover Kind = "pair_without_failover"
	NetsplitSettingsOn  Kind = "netsplit_settings_on"
)

// PairIndirect is a pair whose nodes cannot tell the crash of the other one from a network cut.
const PairIndirect Kind = "pair_indirect"

// SignOn is a mistake in the set-up of single sign-on, or an identity provider that is down.
const SignOn Kind = "sign_on"

// Findings about a witness that does not protect the cluster.
const (
	WitnessUnreachable Kind = "witness_unreachable"
	WitnessSharesZone  Kind = "witness_shares_zone"
	WitnessWithoutPair Kind = "witness_without_pair"
	WitnessMemorySmall Kind = "witness_memory_small"
	OnlyWitnessLeft    Kind = "only_witness_left"
)

// Findings about votes that would not help after a failure.
const (
	VoterLagging Kind = "voter_lagging"
	VoterDistant Kind = "voter_distant"
	VotersEven   Kind = "voters_even"
	// ZoneIndispensable is about a zone without which the other voters are not a majority.
	ZoneIndispensable Kind = "zone_indispensable"
)

// Findings about members that are running, and whose link is down.
const (
	CookieMismatch  Kind = "cookie_mismatch"
	LinkCertificate Kind = "link_certificate_refused"
	NewDisk         Kind = "new_disk"
	VersionTooOld   Kind = "version_too_old"
)

// Findings about the resources and files of a node.
const (
	StoreUnwritable       Kind = "store_unwritable"
	DiskNearlyFull        Kind = "disk_nearly_full"
	MemoryShort           Kind = "memory_short"
	AuthFileInvalid       Kind = "auth_file_invalid"
	CertificateNotLoaded  Kind = "certificate_not_loaded"
	CertificateUnreadable Kind = "certificate_unreadable"
	CertificateExpired    Kind = "certificate_expired"
	CertificateExpiring   Kind = "certificate_expiring"
	RevocationListExpired Kind = "revocation_list_expired"
	RevocationListUnused  Kind = "revocation_list_unused"
)

// Findings about clients and bridges.
const (
	QueueNearlyFull    Kind = "queue_nearly_full"
	QueueFull          Kind = "queue_full"
	MessagesDropped    Kind = "messages_dropped"
	EarlierLosses      Kind = "earlier_losses"
	PublishersRefused  Kind = "publishers_refused"
	ConnectionsRefused Kind = "connections_refused"
	ClientFellBehind   Kind = "client_fell_behind"
	ClientLoops        Kind = "client_loops"
	ClientBlocks       Kind = "client_blocks_publishers"
	BridgeDisconnected Kind = "bridge_disconnected"
	BridgeStalled      Kind = "bridge_stalled"
	BridgeSetAside     Kind = "bridge_set_aside"
	BridgeRemoved      Kind = "bridge_removed"
)

// Findings of the checks that only doctor makes.
const (
	SubscribeFailed  Kind = "test_subscription_failed"
	PublishFailed    Kind = "test_publish_failed"
	MessageMissing   Kind = "test_message_missing"
	ClockUnreadable  Kind = "clock_unreadable"
	ClockSkew        Kind = "clock_skew"
	ClockStepped     Kind = "clock_stepped"
	ConfigUnchecked  Kind = "config_unchecked"
	ConfigDiffers    Kind = "config_differs"
	ConfigNotApplied Kind = "config_not_applied"
	RuleDoubtful     Kind = "rule_doubtful"
)

// Findings about work that waits for another node.
const (
	WorkHeld    Kind = "work_held"
	WorkWaiting Kind = "work_waiting"
)

// Findings of doctor about subscriptions that the ACL rules refuse.
const (
	FilterWide    Kind = "filter_wide"
	FilterRefused Kind = "filter_refused"
)

// Findings of doctor about the program that embeds a node.
const (
	// SubscriptionUnused is a stored subscription that the program does not make any more.
	SubscriptionUnused Kind = "subscription_unused"
	// HandlerFailed says that the node keeps messages whose handler has panicked.
	HandlerFailed Kind = "handler_failed"
)

// Findings of doctor about limits, which name the largest consumer.
const (
	RetainedFull  Kind = "retained_full"
	SessionsFull  Kind = "sessions_full"
	ListenerFull  Kind = "listener_full"
	QuotaExceeded Kind = "quota_exceeded"
	BacklogLarge  Kind = "backlog_large"
	// LimitsFixed is a note, and not a problem.
	LimitsFixed Kind = "limits_fixed"
)

// The reasons why a node is not ready; see NotReady. A cordon is reported as NodeCordoned, and the routes are loaded
// before a node answers any call.
const (
	NotReadySeeking            Kind = "not_ready.seeking"
	NotReadyNewDisk            Kind = "not_ready.new_disk"
	NotReadyStarting           Kind = "not_ready.starting"
	NotReadyListenerStopped    Kind = "not_ready.listener_stopped"
	NotReadyMemoryExhausted    Kind = "not_ready.memory_exhausted"
	NotReadyUsersStale         Kind = "not_ready.users_stale"
	NotReadyNoQuorum           Kind = "not_ready.no_quorum"
	NotReadyCutOff             Kind = "not_ready.cut_off"
	NotReadyMetadataBehind     Kind = "not_ready.metadata_behind"
	NotReadyUpgrading          Kind = "not_ready.upgrading"
	NotReadyJournalFull        Kind = "not_ready.journal_full"
	NotReadyRestoring          Kind = "not_ready.restoring"
	NotReadyMetadataUnwritable Kind = "not_ready.metadata_unwritable"
	NotReadyStalled            Kind = "not_ready.stalled"
	NotReadyDiskSlow           Kind = "not_ready.disk_slow"
	NotReadyDamaged            Kind = "not_ready.damaged"
	NotReadyStoreUnwritable    Kind = "not_ready.store_unwritable"
	NotReadyCopyMissing        Kind = "not_ready.copy_missing"
	NotReadyPartnerMissing     Kind = "not_ready.partner_missing"
)

// The findings in the verdict of a group; see OfGroup.
const (
	GroupRetired         Kind = "group.retired"
	GroupPaused          Kind = "group.paused"
	GroupSinkUnavailable Kind = "group.sink_unavailable"
	GroupSinkSlow        Kind = "group.sink_slow"
	GroupSinkUnordered   Kind = "group.sink_unordered"
	GroupFailing         Kind = "group.failing"
	GroupJobsFailing     Kind = "group.jobs_failing"
	GroupHeld            Kind = "group.held"
	GroupWaitsForNode    Kind = "group.waits_for_node"
	GroupDeadLettersFull Kind = "group.dead_letters_full"
	GroupNoMembers       Kind = "group.no_members"
	GroupFull            Kind = "group.full"
	GroupStalled         Kind = "group.stalled"
	GroupQoS0            Kind = "group.qos0"
	GroupPublishing      Kind = "group.publishing"
	GroupLookAheadFull   Kind = "group.look_ahead_full"
	GroupWindowLimited   Kind = "group.window_limited"
	GroupGrowing         Kind = "group.growing"
	GroupShrinking       Kind = "group.shrinking"
	GroupSteady          Kind = "group.steady"
	GroupRetrying        Kind = "group.retrying"
	GroupIdle            Kind = "group.idle"
	GroupUnconfirmed     Kind = "group.unconfirmed"
	GroupDeadLetters     Kind = "group.dead_letters"
	GroupHistory         Kind = "group.history"
	GroupHistoryShort    Kind = "group.history_short"
)

const (
	notReadyPrefix = "not_ready."
	groupPrefix    = "group."
)

// NotReady returns the kind for the code of a NotReadyReason.
func NotReady(code string) Kind { return Kind(notReadyPrefix + code) }

// OfGroup returns the kind for the field kind of a GroupFinding.
func OfGroup(code string) Kind { return Kind(groupPrefix + code) }

// IsOfGroup reports whether the finding belongs to the verdict of a group.
func (k Kind) IsOfGroup() bool { return strings.HasPrefix(string(k), groupPrefix) }
