package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/config"
)

// checkLimits reports the limits that are reached or nearly reached. One that several nodes report about the whole cluster is one problem.
func (e *examination) checkLimits(ctx context.Context) {
	var offering sync.WaitGroup
	offering.Go(func() { e.offerAutoLimits(ctx) })
	defer offering.Wait()
	type subject struct{ limit, consumer string }
	var seen sync.Map
	onEachNode(ctx, e.dataNodes, func(ctx context.Context, node string) {
		// The other checks report a node that does not answer.
		status, _ := pb.NewNodeServiceClient(e.conn).GetNodeStatus(ctx, &pb.GetNodeStatusRequest{FullLimits: true})
		for _, l := range status.GetFullLimits() {
			if _, isKnown := seen.LoadOrStore(subject{l.GetName(), l.GetConsumer()}, nil); isKnown && l.GetKind() != pb.FullLimit_KIND_LISTENER {
				continue
			}
			if p := describeLimit(node, l); p != nil {
				p.Check, p.Help = "limits", p.GetHelp()+" "+p.GetCommand()
				e.add(p)
			}
		}
	})
}

// describeLimit returns a problem whose help leads up to its command, or nil for a kind of a later version.
func describeLimit(node string, l *pb.FullLimit) *pb.Problem {
	switch l.GetKind() {
	case pb.FullLimit_KIND_RETAINED:
		return describeRetained(l)
	case pb.FullLimit_KIND_SESSIONS:
		return &pb.Problem{
			Kind: string(finding.SessionsFull), Manual: remedy.Memory, Command: listSessionsOf(l.GetConsumer()),
			Text: "Durable sessions " + describeBytes(l, nameClients(l.GetConsumer())),
			Help: `At the limit, new durable sessions are refused. Delete abandoned ones with "mqadmin session delete", or raise max_session_memory, ` +
				"which by default follows memory_budget. Quotas and max_session_expiry keep sessions from piling up. To list them, run:",
		}
	case pb.FullLimit_KIND_LISTENER:
		return &pb.Problem{
			Kind: string(finding.ListenerFull), Manual: remedy.Quotas, Command: listSessionsOf(l.GetConsumer()),
			Text: fmt.Sprintf("%s has %d of the %d connections that %s allows; %s have %d",
				node, l.GetUsed(), l.GetLimit(), l.GetName(), nameClients(l.GetConsumer()), l.GetConsumed()),
			Help: "At the limit, all further clients are refused. Raise it and restart that node, or set a quota of connections and disconnect " +
				"the surplus clients. To list them, run:",
		}
	case pb.FullLimit_KIND_QUOTA:
		return describeQuota(l)
	case pb.FullLimit_KIND_SESSION_BACKLOG, pb.FullLimit_KIND_GROUP_BACKLOG:
		return describeBacklog(node, l)
	default:
		return nil
	}
}

func describeRetained(l *pb.FullLimit) *pb.Problem {
	topics := fmt.Sprintf("those on %.200q", l.GetConsumer())
	command := "mqadmin retain show " + human.ShellQuote("--topic="+l.GetConsumer()) + " --topic --payload_size"
	if mountpoint := l.GetMountpoint(); mountpoint != "" {
		topics += fmt.Sprintf(" in the mountpoint %q", mountpoint)
		command += " " + human.ShellQuote("--mountpoint="+mountpoint)
	}
	setting := l.GetName()
	if setting == "max_retained_memory" {
		setting += ", which by default follows memory_budget"
	}
	return &pb.Problem{
		Kind: string(finding.RetainedFull), Manual: remedy.Memory, Command: command,
		Text: "Retained messages " + describeBytes(l, topics),
		Help: `At the limit, retained messages on new topics are refused. Delete needless ones with "mqadmin retain delete", or raise ` +
			setting + ". To list them, run:",
	}
}

func describeQuota(l *pb.FullLimit) *pb.Problem {
	command := "mqadmin user set"
	if strings.HasPrefix(l.GetName(), "user_quota.") {
		command = "mqadmin set"
	}
	return &pb.Problem{
		Kind: string(finding.QuotaExceeded), Manual: remedy.Quotas, Command: listSessionsOf(l.GetConsumer()),
		Text: fmt.Sprintf("User %.100q has run into the quota %s=%d in the last ten minutes", l.GetConsumer(), l.GetName(), l.GetLimit()),
		Help: fmt.Sprintf("Clients of this user were refused or slowed down. Correct them, or raise the quota with %q. To list them, run:", command),
	}
}

func describeBytes(l *pb.FullLimit, consumer string) string {
	return fmt.Sprintf("take %s of the %s that %s allows; %s take %s",
		display.Size(l.GetUsed()), display.Size(l.GetLimit()), l.GetName(), consumer, display.Size(l.GetConsumed()))
}

func nameClients(user string) string {
	if user == "" {
		return "clients without a user name"
	}
	return fmt.Sprintf("the clients of user %.100q", user)
}

func listSessionsOf(user string) string {
	if user == "" {
		return "mqadmin session show"
	}
	return "mqadmin session show " + human.ShellQuote("user="+user)
}

func describeBacklog(node string, l *pb.FullLimit) *pb.Problem {
	owner, command := "client", "mqadmin session show --client_id --offline_messages --online_messages --order-by=-offline_messages"
	purge := "mqadmin queue purge " + human.ShellQuote("client-id="+l.GetConsumer())
	if mountpoint := l.GetMountpoint(); mountpoint != "" {
		purge += " " + human.ShellQuote("mountpoint="+mountpoint)
	}
	advice := `Make the client read its messages, delete them with "` + purge + `", or end the session with "mqadmin session delete"`
	if l.GetKind() == pb.FullLimit_KIND_GROUP_BACKLOG {
		owner, command = "group", "mqadmin group show"
		advice = `Start workers for the group, or delete its jobs with "mqadmin group purge"`
	}
	owner += fmt.Sprintf(" %.200q", l.GetConsumer())
	if mountpoint := l.GetMountpoint(); mountpoint != "" {
		owner += fmt.Sprintf(" in the mountpoint %q", mountpoint)
	}
	room := "has no more room for large backlogs"
	if l.GetUsed() < l.GetLimit() {
		room = fmt.Sprintf("has used %d%% of its room for backlogs", 100*l.GetUsed()/l.GetLimit())
	}
	return &pb.Problem{
		Kind: string(finding.BacklogLarge), Manual: remedy.BacklogRoom, Command: command,
		Text: fmt.Sprintf("%s %s; the largest is that of the %s, with %s", node, room, owner, display.Size(l.GetConsumed())),
		Help: "Without room, the largest backlogs refuse their publishers, which stops their topics for all subscribers. " + advice +
			". You can also enlarge the disks of this node and of its second copy. To list the backlogs, run:",
	}
}

// offerAutoLimits adds a note if a node has a limit of 1,000 messages, which the files of VerneMQ contain although few people have chosen it.
func (e *examination) offerAutoLimits(ctx context.Context) {
	var found sync.Map
	onEachNode(ctx, e.dataNodes, func(ctx context.Context, _ string) {
		resp, _ := pb.NewSettingServiceClient(e.conn).ShowSettings(ctx, &pb.ShowSettingsRequest{Keys: []string{"max_online_messages", "max_offline_messages"}})
		for _, n := range resp.GetNodes() {
			for _, s := range n.GetSettings() {
				if s.GetValue() == "1000" {
					found.Store(s.GetKey()+"="+config.Auto, nil)
				}
			}
		}
	})
	var changes []string
	for change := range found.Range {
		changes = append(changes, change.(string))
	}
	if changes == nil {
		return
	}
	slices.Sort(changes)
	command := "mqadmin set " + strings.Join(changes, " ") + " --all"
	e.mu.Lock()
	defer e.mu.Unlock()
	e.result.Notes = append(e.result.Notes, &pb.Problem{
		Kind: string(finding.LimitsFixed), Manual: remedy.FixedLimits, Check: "limits", Command: command,
		Text: "A queue holds 1,000 messages, and drops further ones although the disks have room",
		Help: "By default, no acknowledged message is dropped. To get the same, run: " + command,
	})
}
