// Package remedy has the parts of the advice that doctor and the console give: the steps that an operator can take, and the sections
// of the manual that explain them.
package remedy

import (
	"strings"
	"unicode"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
)

// The sections, as paths in the repository. The tests of the manual check that they exist.
const (
	NodeDown         = "docs/guides/troubleshooting.md#a-node-is-down"
	PowerCut         = "docs/reliability.md#when-all-nodes-were-down"
	Waits            = "docs/reliability.md#work-that-waits-for-another-node"
	NodeReturned     = "docs/guides/troubleshooting.md#if-a-lost-node-comes-back"
	Diverged         = "docs/guides/troubleshooting.md#if-both-sides-were-recovered"
	FailedLink       = "docs/reliability.md#when-one-link-fails"
	Cookie           = "docs/guides/clustering.md#the-cookie"
	Zones            = "docs/guides/clustering.md#zones"
	LinkCertificates = "docs/guides/security.md#certificates-between-nodes"
	NewDisk          = "docs/guides/troubleshooting.md#replace-a-lost-disk"
	OldRelease       = "docs/guides/upgrade.md#from-an-older-release"
	CopyMissing      = "docs/guides/troubleshooting.md#a-second-copy-is-not-current"
	TwoNodes         = "docs/guides/clustering.md#set-up-a-pair"
	Witness          = "docs/guides/clustering.md#check-the-protection"
	WitnessDown      = "docs/guides/clustering.md#when-the-witness-is-down"
	OnlyWitnessLeft  = "docs/guides/troubleshooting.md#when-only-the-witness-is-left"
	NotReady         = "docs/guides/troubleshooting.md#why-a-node-is-not-ready"
	Cordoned         = "docs/guides/operate.md#stop-new-connections-to-a-node"
	BacklogRoom      = "docs/guides/sizing.md#room-for-backlogs"
	CleanSessions    = "docs/guides/sizing.md#clean-sessions"
	FixedLimits      = "docs/guides/sizing.md#fixed-queue-limits"
	DiskFull         = "docs/guides/troubleshooting.md#a-full-disk"
	Memory           = "docs/guides/sizing.md#the-memory-budget"
	Quotas           = "docs/guides/users.md#quotas"
	Losses           = "docs/guides/troubleshooting.md#reasons-for-lost-messages"
	Refusals         = "docs/guides/troubleshooting.md#check-the-events"
	Certificates     = "docs/guides/security.md#renewing-certificates"
	Revocation       = "docs/guides/security.md#revoking-certificates"
	SignOn           = "docs/guides/security.md#single-sign-on"
	AuthFiles        = "docs/guides/users.md#password-and-acl-files"
	Rules            = "docs/guides/users.md#warnings-about-rules"
	Subscriptions    = "docs/guides/embedding.md#subscriptions"
	WideFilters      = "docs/guides/users.md#wide-filters"
	Bridge           = "docs/guides/bridges.md#when-messages-are-not-forwarded"
	Backlog          = "docs/guides/work-queues.md#watch-the-rates"
	GroupFull        = "docs/guides/work-queues.md#when-the-group-is-full"
	RetiredGroup     = "docs/guides/work-queues.md#retired-groups"
	FailingJobs      = "docs/guides/work-queues.md#when-every-attempt-fails"
	HungWorker       = "docs/guides/work-queues.md#hung-workers"
	DeadLetters      = "docs/guides/work-queues.md#dead-letters"
	JobDone          = "docs/guides/workers.md#rules-for-mqtt-workers"
	ShortHistory     = "docs/guides/work-queues.md#how-far-a-history-reaches-back"
	SinkOrder        = "docs/guides/sinks.md#order"
	SlowSink         = "docs/guides/sinks.md#slow-lines-and-limits"
	SinkOutage       = "docs/guides/sinks.md#outages"
	Probes           = "docs/guides/operate.md#test-messages-and-clocks"
	Settings         = "docs/guides/scripting.md#apply-a-changed-configuration-file"
)

// AllowWideFilters is the command that makes the broker accept a filter of which the rules allow only some topics.
const AllowWideFilters = "mqadmin set allow_wide_subscriptions=on --all"

// AdviseOnRefusedFilter returns the advice that follows a warning about a subscription that the rules refuse.
func AdviseOnRefusedFilter(isWide bool) string {
	if isWide {
		return "to deliver the permitted topics, as mosquitto does, run: " + AllowWideFilters
	}
	return `to allow it, add a rule with "mqadmin acl add"`
}

// Kind is a kind of step, which is named by the words of its command. The console has a link for each constant.
type Kind string

// The steps that concern nodes.
const (
	RunDoctor        Kind = "doctor"
	ShowCluster      Kind = "cluster show"
	JoinCluster      Kind = "cluster join"
	RemoveNode       Kind = "cluster remove"
	ForceLeave       Kind = "cluster leave"
	ReplaceNode      Kind = "cluster replace"
	RotateCookie     Kind = "cookie rotate"
	ShowNode         Kind = "node status"
	UncordonNode     Kind = "node uncordon"
	ReleaseHeld      Kind = "node release-held"
	ShowListeners    Kind = "listener show"
	ShowCertificates Kind = "tls show"
	ReloadConfig     Kind = "config reload"
	ChangeSettings   Kind = "set"
	SaveBackup       Kind = "backup"
)

// The steps that concern clients and bridges.
const (
	ShowQueue     Kind = "queue show"
	DeleteSession Kind = "session disconnect"
	ShowLosses    Kind = "losses show"
	ShowEvents    Kind = "events"
	ShowBridges   Kind = "bridge show"
	StartBridge   Kind = "bridge start"
)

// The steps that concern groups and sinks.
const (
	ShowGroups        Kind = "group show"
	AddGroup          Kind = "group add"
	SetGroup          Kind = "group set"
	PauseGroup        Kind = "group pause"
	ResumeGroup       Kind = "group resume"
	MoveJobs          Kind = "group move"
	PurgeGroup        Kind = "group purge"
	ReleaseJobs       Kind = "group release"
	ShowDeadLetters   Kind = "dead-letter show"
	ReplayDeadLetters Kind = "dead-letter replay"
	DeleteDeadLetters Kind = "dead-letter delete"
	AddSink           Kind = "sink add"
	SetSink           Kind = "sink set"
	TestSink          Kind = "sink test"
)

// With returns a step with arguments, which are names and values in turn. It leaves out an empty mountpoint.
func (k Kind) With(namesAndValues ...string) *pb.Step {
	s := &pb.Step{Kind: string(k)}
	for i := 0; i+1 < len(namesAndValues); i += 2 {
		if name, value := namesAndValues[i], namesAndValues[i+1]; name != "mountpoint" || value != "" {
			s.Arguments = append(s.Arguments, &pb.StepArgument{Name: name, Value: value})
		}
	}
	return s
}

// maxCommandBytes limits a command line, because clients choose the names in it.
const maxCommandBytes = 1000

// FormatCommand returns the command line of a step, quoted for a POSIX shell. It returns "" if there is no step, or if a name cannot
// be copied from a screen.
func FormatCommand(s *pb.Step) string {
	if s == nil {
		return ""
	}
	words := []string{"mqadmin", s.GetKind()}
	for _, a := range s.GetArguments() {
		words = append(words, formatArgument(a.GetName(), a.GetValue()))
	}
	line := strings.Join(words, " ")
	if len(line) > maxCommandBytes || strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return ""
	}
	return line
}

func formatArgument(name, value string) string {
	switch {
	case name == "":
		return human.ShellQuote(value)
	case name == "--node":
		return name + " " + human.ShellQuote(value)
	case value != "":
		return name + "=" + human.ShellQuote(value)
	case strings.HasPrefix(name, "-"):
		return name
	}
	return name + "=..."
}

// Advice is a problem or a finding of the admin API.
type Advice interface {
	GetHelp() string
	GetCommand() string
	GetSteps() []*pb.Step
}

// ListCommands returns the command of some advice, and the command lines of its other steps.
func ListCommands(a Advice) (lines []string) {
	if a.GetCommand() != "" {
		lines = append(lines, a.GetCommand())
	}
	for _, s := range a.GetSteps() {
		if line := FormatCommand(s); line != "" && line != a.GetCommand() {
			lines = append(lines, line)
		}
	}
	return lines
}

// ReadExplanation returns the help of some advice without the command with which it may end.
func ReadExplanation(a Advice) string {
	return strings.TrimSpace(strings.TrimSuffix(a.GetHelp(), a.GetCommand()))
}

// JoinAdvice returns the explanation and the commands of some advice as one line, for a table.
func JoinAdvice(a Advice) string {
	return strings.TrimSpace(ReadExplanation(a) + " " + strings.Join(ListCommands(a), "; "))
}
