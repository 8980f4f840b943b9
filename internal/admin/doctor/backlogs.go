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
