package doctor

import (
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/console"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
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
