// Package remedy names the sections of the manual that explain how to fix the problems that doctor and the console report.
package remedy

// The sections, as paths in the repository. The tests of the manual check that they exist.
const (
	NodeDown         = "docs/guides/recovery.md#a-node-is-down"
	NodeReturned     = "docs/guides/recovery.md#if-a-lost-node-comes-back"
	Diverged         = "docs/guides/recovery.md#if-both-sides-were-recovered"
	Cookie           = "docs/guides/clustering.md#the-cookie"
	LinkCertificates = "docs/guides/tls.md#certificates-between-nodes"
	NewDisk          = "docs/guides/recovery.md#replace-a-lost-disk"
	OldRelease       = "docs/guides/upgrade.md#from-an-older-release"
	CopyMissing      = "docs/guides/recovery.md#a-second-copy-is-not-current"
	TwoNodes         = "docs/guides/two-nodes.md#set-up"
	Witness          = "docs/guides/witness.md#set-up"
	NotReady         = "docs/guides/load-balancers.md#why-a-node-is-not-ready"
	Cordoned         = "docs/guides/operate.md#stop-new-connections-to-a-node"
	DiskFull         = "docs/guides/disks.md#a-full-disk"
	Memory           = "docs/guides/sizing.md#the-memory-budget"
	Losses           = "docs/guides/losses.md#reasons-for-lost-messages"
	Refusals         = "docs/guides/client-problems.md#1-check-the-events"
	Certificates     = "docs/guides/tls.md#renewing-certificates"
	AuthFiles        = "docs/guides/access.md#password-and-acl-files"
	Rules            = "docs/guides/users.md#warnings-about-rules"
	Bridge           = "docs/guides/bridges.md#when-messages-are-not-forwarded"
	Backlog          = "docs/guides/work-queues.md#watch-the-rates"
	GroupFull        = "docs/guides/work-queues.md#when-the-group-is-full"
	RetiredGroup     = "docs/guides/users.md#pruned-groups-and-new-topics"
	HungWorker       = "docs/guides/work-queues.md#hung-workers-and-poison-jobs"
	JobDone          = "docs/guides/work-queues.md#when-a-job-counts-as-done"
	SinkOutage       = "docs/guides/sinks.md#outages"
	Probes           = "docs/guides/monitor.md#test-messages-and-clocks"
	Settings         = "docs/guides/scripting.md#apply-a-changed-configuration-file"
)
