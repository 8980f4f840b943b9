// Package feature names the things that a cluster can use only from a certain feature level on. It lets every layer ask for a
// feature without knowing the metadata, whose state.LevelOfFeature has the level of each.
package feature

// Feature completes the sentence "the cluster cannot use …".
type Feature string

// The features of releases up to 0.5.
const (
	Settings       Feature = "cluster-wide settings"
	Accounts       Feature = "users and ACL rules in the cluster"
	AccessLimits   Feature = "deny rules, client id patterns and reserve_sessions"
	DeclaredGroups Feature = "declared groups"
	Retries        Feature = "retry_delay, max_retry_delay, on_reject=retry and unconfirmed=dead"
	FineLimits     Feature = "client_id_pattern, and rules with deny-read or deny-write"
	Sinks          Feature = "sinks"
)

// The features of release 0.6.
const (
	RetiredGroups      Feature = "retired groups, and a new topic for a group"
	Witnesses          Feature = "witnesses"
	MessageOrigins     Feature = "the placeholders ${username}, ${peerhost} and ${flags.retain}"
	UnwantedJobs       Feature = "skip, dead_overflow=drop_old, and purging jobs by topic"
	DeferredGroups     Feature = "deletions that share a later sync of the second copy"
	Quotas             Feature = "quotas of users"
	StopReservations   Feature = "--reserve"
	ConditionalImports Feature = "the import of a joining node's objects"
	ResumedCopies      Feature = "a second copy that stays current while its node starts"
	BackupsV06         Feature = "backups with quotas, retired groups, or the new options of groups and sinks"
)

// The features of release 0.7.
const (
	UnconfirmedOverflow Feature = "unconfirmed_overflow=drop_old"
	CarriedCounts       Feature = "jobs that the node of their worker counts as accepted"
)

// The features of release 0.8.
const (
	SplitPayloads    Feature = "large payloads that are stored in parts"
	WideFilters      Feature = "allow_wide_subscriptions"
	WorkerKeys       Feature = "API keys with the role worker"
	KafkaSinks       Feature = "sinks of the type kafka"
	Histories        Feature = "groups with history"
	OriginProperties Feature = "origin_properties"
	MovingCopies     Feature = "a second copy that stays current while it moves"
	PartialGrants    Feature = "requests for grants that are repeated to one node only"
	CompressedNotes  Feature = "compressed notes about jobs"
	BackupsV08       Feature = "backups with keys of workers, Kafka sinks, histories or origin_properties"
)
