package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// severity ranks problems by their effect on clients and messages.
type severity int

// The severities, from the least to the most severe. The last three are critical.
const (
	// noted is not a problem, but something that an operator should know. It changes no exit code.
	noted severity = iota - 1
	// minor problems may be intended, or may be the fault of one client. It is the zero value.
	minor
	// upcoming problems have no effect yet.
	upcoming
	// losing problems drop messages because of a configured limit.
	losing
	// faulty means that a part of a node does not work.
	faulty
	// unavailable means that a node does not serve clients.
	unavailable
	// outage means that the whole cluster is affected.
	outage
)

// problem is something that an operator should look at.
type problem struct {
	kind     finding.Kind
	severity severity
	// amount orders problems of the same severity, the largest first.
	amount int64
	Text   string
	// Help explains the remedy. Only doctor shows Command, and only the console shows Link, a page with the text Label.
	// Each may be empty.
	Help, Command, Link, Label string
	// Group is nil unless the problem is about one.
	Group groupspec.Named
	// Manual is a section from package remedy.
	Manual string
}

// IsCritical reports whether clients notice the problem now, or will soon.
func (p problem) IsCritical() bool { return p.severity >= faulty }

// IsNote reports whether the cluster counts as healthy in spite of p.
func (p problem) IsNote() bool { return p.severity == noted }

// problemList has problems, the most severe first.
type problemList []problem

// shownProblems is the number of problems that the overview shows without a click.
const shownProblems = 3

// Worst returns the problems that are shown without a click.
func (l problemList) Worst() problemList { return l[:min(len(l), shownProblems)] }

// Others returns the problems that are not among the worst.
func (l problemList) Others() problemList { return l[len(l.Worst()):] }

// Summary counts the problems.
func (l problemList) Summary() string {
	var parts []string
	critical := slices.IndexFunc(l, func(p problem) bool { return !p.IsCritical() })
	if critical < 0 {
		critical = len(l)
	}
	if critical > 0 {
		parts = append(parts, countOf(int64(critical), "critical problem"))
	}
	if critical < len(l) {
		parts = append(parts, countOf(int64(len(l)-critical), "warning"))
	}
	return strings.Join(parts, " and ")
}

// alarm is a gauge that is above 0 when something is wrong.
type alarm struct {
	kind                                finding.Kind
	metric, text, help, command, manual string
}

func alarms() []alarm {
	return []alarm{
		{
			finding.StoreUnwritable, "message_store_unavailable", "cannot write messages to its disk",
			"Messages that must be stored are refused. Free up disk space, or check the disk for errors.", "", remedy.DiskFull,
		},
		{
			finding.CertificateNotLoaded, "listener_tls_error", "cannot load its new certificates and still uses the previous ones",
			"Correct the files; the broker reloads them automatically. To see the error, run:", "mqadmin config reload", remedy.Certificates,
		},
		{
			finding.AuthFileInvalid, "auth_file_error", "cannot read its password or ACL file",
			"The previous version stays in effect until you correct the file. To see the error, run:", "mqadmin config reload", remedy.AuthFiles,
		},
	}
}

// problemsOf lists problems, the worst first.
func problemsOf(view *pb.ShowClusterResponse, nodes []answer[state], queues []longQueue, ofGroups ...problem) problemList {
	out := slices.Concat(clusterProblems(view), copyProblems(view), ofGroups)
	for _, n := range nodes {
		if n.Err != nil {
			out = append(out, problem{
				kind: finding.NodeSilent, Manual: remedy.NodeDown, severity: upcoming, Text: n.Node + " did not report its status",
				Help: n.Error() + " Check the load on that node, and the network between the nodes.",
			})
			continue
		}
		out = append(out, n.Value.problems(n.Node)...)
		out = append(out, n.Value.findMemoryProblems(n.Node, isWitness(view, n.Node))...)
	}
	out = append(out, certificateProblems(nodes)...)
	for _, q := range queues {
		advice := "Make the client read its messages. If you raise " + q.Setting + ", the new limit applies from its next connection."
		if q.Setting == "max_offline_messages" {
			advice = "Make the client read its messages, or raise max_offline_messages. With auto, the limit follows the size of the disk."
		}
		p := problem{
			kind: finding.QueueNearlyFull, Manual: remedy.Losses,
			severity: upcoming, Text: fmt.Sprintf("The queue of %s is nearly full: %s of %s messages", name(q.ID), count(q.Waiting), count(q.Limit)),
			Help: "When it is full, messages are dropped. " + advice, Link: clientURL(q.Mountpoint, q.ID), Label: "Show the client",
		}
		if q.Waiting >= q.Limit {
			p.kind, p.severity = finding.QueueFull, losing
			p.Text, p.Help = fmt.Sprintf("The queue of %s is full: %s waiting", name(q.ID), countOf(q.Waiting, "message")), "Further messages are dropped. "+advice
		}
		out = append(out, p)
	}
	slices.SortStableFunc(out, func(a, b problem) int {
		return cmp.Or(cmp.Compare(b.severity, a.severity), cmp.Compare(b.amount, a.amount))
	})
	return out
}

func absence(m *pb.Member) string {
	if m.GetSince() == nil {
		return "is down"
	}
	return "has been down for " + span(time.Since(m.GetSince().AsTime()))
}

// Parts of a disk, in percent, that are little, and very little.
const (
	littleDisk     = 10
	veryLittleDisk = 3
)

// recentPeriod is how long a refused connection or a dropped message stays a problem.
const recentPeriod = 10 * time.Minute

// unavailableMetric is the part of refusedMetric with the reason "server unavailable".
const unavailableMetric = "mqtt_connack_unavailable"

// manyRefusals is the number of refused connections within recentPeriod that is a problem. A person who mistypes a password stays
// below it. A device that keeps trying reaches it, even with the pause of two minutes that Paho grows to.
const manyRefusals = 4

// problems are those of one node.
func (s state) problems(node string) []problem {
	out := append(bridgeProblems(node, s.bridges), waitProblems(s.waits)...)
	for _, a := range alarms() {
		if s.gauges[a.metric] > 0 {
			if a.command != "" {
				a.command += " --node " + shellWord(node)
			}
			out = append(out, problem{kind: a.kind, Manual: a.manual, severity: faulty, Text: node + " " + a.text, Help: a.help, Command: a.command})
		}
	}
	if s.refusesMessages {
		out = append(out, problem{
			kind: finding.CopyRequired, Manual: remedy.CopyMissing,
			severity: faulty, Text: node + " refuses messages for durable sessions, because it has no current second copy",
			Help:    "Wait until the copy is current, or accept messages that are on one disk only:",
			Command: "mqadmin set message_store.without_copy=continue --node " + shellWord(node), // --all would need a quorum
		})
	}
	if s.DiskSize > 0 && s.DiskFree*100 < s.DiskSize*littleDisk {
		rank := upcoming
		if s.DiskFree*100 < s.DiskSize*veryLittleDisk {
			rank = faulty
		}
		out = append(out, problem{
			kind: finding.DiskNearlyFull, Manual: remedy.DiskFull,
			severity: rank, Text: fmt.Sprintf("The disk of %s is nearly full: %s free of %s", node, size(s.DiskFree), size(s.DiskSize)),
			Help: "Free up space, or enlarge the disk. Publishes are refused when the free space falls below message_store.min_free_space.",
			Link: Path + "nodes", Label: "Show the nodes",
		})
	}
	if n := countRecent(s.history, droppedMetric, recentPeriod); n > 0 {
		out = append(out, problem{
			kind: finding.MessagesDropped, Manual: remedy.Losses,
			severity: losing, amount: n, Text: node + " dropped " + countOf(n, "message") + " in the last ten minutes because queues were full",
			Help: "Some clients read too slowly or have been offline for too long. Make them read their messages, or raise max_online_messages " +
				"and max_offline_messages; connected clients have the new limit from their next connection. " +
				"With auto, only QoS 0 messages are dropped. To list the clients, run:",
			Command: "mqadmin losses show by=client since=10m", Link: Path + "losses?by=client", Label: "Show the affected clients",
		})
	}
	if n := countRecent(s.history, refusedMetric, recentPeriod); n >= manyRefusals {
		advice := "Correct the clients or their accounts, or raise the limit that refuses them."
		if n-countRecent(s.history, unavailableMetric, recentPeriod) < manyRefusals {
			advice = "The node answered that it was unavailable. If an outage was the cause and is over, no action is needed."
		}
		out = append(out, problem{
			kind: finding.ConnectionsRefused, Manual: remedy.Refusals,
			severity: minor, amount: n, Text: node + " refused " + countOf(n, "connection") + " in the last ten minutes",
			Help:    advice + " To see the reason for each refusal, run:",
			Command: "mqadmin events type=client_refused --since 10m", Link: Path + "events?kind=refused", Label: "Show the reasons",
		})
	}
	return out
}

// certificateProblems returns the problems of certificates. Nodes with the same file are named
// together.
func certificateProblems(nodes []answer[state]) []problem {
	var out []problem
	on := map[string][]string{}
	for _, n := range nodes {
		for _, c := range n.Value.Certificates {
			p, isProblem := c.problem()
			if isProblem && on[p.Text] == nil {
				out = append(out, p)
			}
			if isProblem && !slices.Contains(on[p.Text], n.Node) {
				on[p.Text] = append(on[p.Text], n.Node)
			}
		}
	}
	for i, p := range out {
		out[i].Text += ", on " + strings.Join(on[p.Text], " and ")
	}
	return out
}

// problem returns the problem of a certificate that ends soon, has ended, or cannot be read.
func (c certificate) problem() (problem, bool) {
	p := problem{
		kind: finding.CertificateExpiring, Manual: remedy.Certificates,
		severity: upcoming, Help: "Replace the file; the broker reloads it automatically.", Link: Path + "nodes#certificates", Label: "Show the certificates",
	}
	switch {
	case c.listFault != nil:
		return *c.listFault, true
	case c.Bad != "":
		p.kind = finding.CertificateUnreadable
		p.severity, p.Text = faulty, fmt.Sprintf("%s cannot be read: %s", name(c.GetFile()), name(c.Bad))
	case c.DaysLeft() < 0:
		p.kind = finding.CertificateExpired
		p.severity, p.Text = faulty, fmt.Sprintf("A certificate has expired: %s in %s", name(c.GetCn()), name(c.GetFile()))
	case c.IsEnding():
		p.Text = fmt.Sprintf("A certificate expires in %s: %s in %s", countOf(c.DaysLeft(), "day"), name(c.GetCn()), name(c.GetFile()))
	default:
		return p, false
	}
	return p, true
}

// longQueue is a queue near its limit.
type longQueue struct {
	Mountpoint, ID string
	Waiting, Limit int64
	// Setting is the key of the limit.
	Setting string
}

const (
	// longQueuesAge is how old the answer may be: all sessions are looked at for it.
	longQueuesAge = time.Minute
	// shownQueues is the number of queues that are named.
	shownQueues = 3
	// nearly is the part of the limit, in percent, from which on a queue is named.
	nearly = 80
)

// queuesNearLimit returns the longest queues, if they will be full soon. queued is the number
// of messages in all of them.
func (s *Console) queuesNearLimit(r *request, queued int64) []longQueue {
	found, err := s.longQueues.get("", longQueuesAge, func() ([]longQueue, error) { return r.findLongQueues(queued) })
	if err != nil {
		return nil // the members that do not answer are among the problems
	}
	return found
}

func (r *request) findLongQueues(queued int64) ([]longQueue, error) {
	ctx, cancel := context.WithTimeout(r.Context(), memberTimeout)
	defer cancel()
	settings, err := pb.NewSettingServiceClient(r.conn).ShowSettings(ctx, &pb.ShowSettingsRequest{Keys: []string{"max_online_messages", "max_offline_messages"}})
	if err != nil {
		return nil, err
	}
	var out []longQueue
	for _, n := range settings.GetNodes() {
		for i, field := range []string{"online_messages", "offline_messages"} {
			if i >= len(n.GetSettings()) {
				break
			}
			limit, err := strconv.ParseInt(n.GetSettings()[i].GetValue(), 10, 64)
			least := max(limit*nearly/100, 1)
			if err != nil || limit <= 0 || queued < least {
				continue // there is no limit, or no queue can be near it
			}
			page, err := r.showSessions(&pb.ShowSessionsRequest{
				Fields: []string{"client_id", "mountpoint", field}, Limit: shownQueues, OrderBy: []*pb.Order{{Field: field, Descending: true}},
				Filters: []*pb.Filter{{Field: field, Operator: pb.Filter_OPERATOR_GREATER_OR_EQUAL, Value: strconv.FormatInt(least, 10)}},
			})
			if err != nil {
				return nil, err
			}
			for _, row := range page.Rows {
				out = append(out, longQueue{row.GetMountpoint(), row.GetClientId(), row.GetOnlineMessages() + row.GetOfflineMessages(), limit, "max_" + field})
			}
		}
	}
	return out, nil
}
