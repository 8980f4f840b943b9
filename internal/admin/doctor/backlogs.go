package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/console"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/config"
)

func describeBacklog(node string, l *pb.FullLimit) *pb.Problem {
	owner, command := "client", "mqadmin session show --client_id --offline_messages --online_messages --order-by=-offline_messages"
	advice := `Make the client read its messages, or delete them with "mqadmin queue purge" or "mqadmin session delete"`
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
		Text: fmt.Sprintf("%s %s; the largest is that of the %s, with %s", node, room, owner, console.FormatSize(l.GetConsumed())),
		Help: "Without room, the largest backlogs refuse their publishers or drop messages. " + advice +
			". You can also enlarge the disks of this node and of its second copy. To list the backlogs, run:",
	}
}

// offerAutoLimits adds a note if the nodes have the limits of VerneMQ or of an earlier release. It says nothing unless all of them
// know the new values.
func (e *examination) offerAutoLimits(ctx context.Context) {
	var mu sync.Mutex // guards keys and answers
	var keys []string
	answers := 0
	onEachNode(ctx, e.dataNodes, func(ctx context.Context, _ string) {
		resp, _ := pb.NewSettingServiceClient(e.conn).ShowSettings(ctx, &pb.ShowSettingsRequest{Keys: config.ListAutoKeys()})
		mu.Lock()
		defer mu.Unlock()
		for _, n := range resp.GetNodes() {
			if len(n.GetSettings()) == len(config.ListAutoKeys()) {
				keys = append(keys, listFixedLimits(n.GetSettings())...)
				answers++
			}
		}
	})
	if keys == nil || answers < len(e.dataNodes) {
		return
	}
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	text := "A queue holds 1,000 messages, and drops further ones although the disks have room"
	if slices.Equal(keys, []string{config.ReservedSpace}) {
		text = "One backlog can fill the disks and stop all other queues"
	}
	command := "mqadmin set " + strings.Join(keys, "=auto ") + "=auto --all"
	e.mu.Lock()
	defer e.mu.Unlock()
	e.result.Notes = append(e.result.Notes, &pb.Problem{
		Kind: string(finding.LimitsFixed), Manual: remedy.OlderFiles, Check: "limits", Text: text, Command: command,
		Help: "In a new installation, the limits follow the size of the disk. To get the same, run: " + command,
	})
}

// listFixedLimits takes 1,000 for a default even if a file has it, because the files of VerneMQ and of earlier packages do.
func listFixedLimits(settings []*pb.Setting) (keys []string) {
	hasAuto := slices.ContainsFunc(settings, func(s *pb.Setting) bool { return s.GetValue() == config.Auto })
	for _, s := range settings {
		isFixed := s.GetValue() == "1000"
		if s.GetKey() == config.ReservedSpace {
			isFixed = !hasAuto && s.GetOrigin() == pb.SettingOrigin_SETTING_ORIGIN_DEFAULT
		}
		if isFixed {
			keys = append(keys, s.GetKey())
		}
	}
	return keys
}
