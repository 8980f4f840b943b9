// Package waitreport describes work that waits for another node. doctor, group inspect, the console and node release-held all show these
// descriptions, so they agree on what waits, for which node, for how long, and on the command that ends it.
package waitreport

import (
	"cmp"
	"fmt"
	"math"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

// report is a wait on a node.
type report struct {
	waits.Wait
	node, awaited string
	// isOfGroup: the wait has only the jobs of one group.
	isOfGroup bool
}

// DescribeAll describes the waits of a node.
func DescribeAll(node string, list waits.List) (described []*pb.Wait) {
	for _, w := range list {
		described = append(described, report{Wait: w, node: node}.describe())
	}
	return described
}

// DescribeForGroup describes the part of one group in the waits of a node.
func DescribeForGroup(node string, list waits.List, k groupinfo.Key) (described []*pb.Wait) {
	for _, w := range list {
		switch count := w.Groups[k]; {
		case count > 0:
			w.Count, w.Messages, w.Groups = count, 0, map[groupinfo.Key]int64{k: count}
			described = append(described, report{Wait: w, node: node, isOfGroup: true}.describe())
		case w.Kind == waits.Takeover: // that node may have accepted jobs since its replica ended
			remark := report{Wait: w, node: node}.describe()
			remark.IsProblem = false
			described = append(described, remark)
		}
	}
	return described
}

func (r report) describe() *pb.Wait {
	r.awaited = cmp.Or(r.Name, "another node")
	subject, cause := r.describeWork()
	out := &pb.Wait{
		Kind: string(r.Kind), Node: r.node, AwaitedNode: r.Name, Subject: subject, Count: r.Count, Groups: int64(len(r.Groups)), Messages: r.Messages,
		IsProblem: r.Kind != waits.Spool && r.Kind != waits.TopicGrant, // other findings name their causes
	}
	left := math.Ceil(time.Until(r.Until).Seconds())
	if left > 0 && !r.NeedsProof {
		out.RemainingSeconds = &left
	}
	out.Text = fmt.Sprintf("%s holds back %s, %s. %s", r.node, subject, cause, r.describeLimit(left))
	out.Obstacle, out.Help = r.advise()
	if r.CanBeReleased() {
		out.Command = remedy.FormatCommand(remedy.ReleaseHeld.With("--node", r.node))
	}
	return out
}

// ListSteps returns the steps for a wait of a node.
func ListSteps(node string, w *pb.Wait) []*pb.Step {
	if w.GetCommand() == "" {
		return nil
	}
	return []*pb.Step{remedy.ReleaseHeld.With("--node", node)}
}

// describeLimit returns a sentence on the end of the wait. left is the number of seconds until its time limit.
func (r report) describeLimit(left float64) string {
	verb := "It waits"
	if r.RefusesClients {
		verb = "It accepts no clients, and waits"
	}
	switch {
	case left <= 0:
		return verb + " for " + r.awaited + " without a time limit."
	case r.NeedsProof:
		return "Jobs of QoS 0 and 2 wait for " + r.awaited + " without a time limit, as do QoS 2 messages. Other work waits for at most another " +
			FormatSeconds(left) + "."
	}
	return verb + " for " + r.awaited + " for at most another " + FormatSeconds(left) + "."
}

// describeWork returns a phrase for the waiting work, and a clause with the cause of the wait.
func (r report) describeWork() (subject, cause string) {
	jobs, sessions := human.Count(r.Count, "job"), human.Count(r.Count, "session")
	switch r.Kind {
	case waits.HeldWork:
		switch {
		case r.Count == 0:
			jobs = "its stored work"
		case r.Messages > 0:
			jobs = r.countJobsAndMessages()
		case !r.isOfGroup:
			jobs = human.Count(r.Count, "old job") + " and its QoS 2 messages"
		}
		return jobs, "which " + r.awaited + " may have delivered from the second copy"
	case waits.Takeover:
		if r.Count > 0 {
			return jobs + " of " + r.awaited, "because that node may be running or may have done that work"
		}
		return "any remaining work of " + r.awaited, "such as jobs, bridges or QoS 2 queues, because that node may be running or may have done that work"
	case waits.DoubtfulJobs:
		if r.Messages > 0 {
			return r.countJobsAndMessages() + " whose publishers or receivers have come from " + r.awaited,
				"because that node may have delivered them, or older ones of their topics"
		}
		if r.Unchecked > 0 {
			return jobs, "because " + r.awaited + " may know their keys, or may have done that work"
		}
		return jobs + " whose publishers or workers have come from " + r.awaited, "because that node may have done that work too"
	case waits.DispatchedJobs:
		return jobs, "which sinks or workers with clean sessions on " + r.awaited + " may have finished"
	case waits.TopicOrder:
		return jobs + " with the policy by_topic", "because " + r.awaited + " may have older ones"
	case waits.TopicGrant:
		return "the jobs of " + human.Count(r.Count, "topic"), "because " + r.awaited + " has not confirmed that its older ones are finished"
	case waits.MessageOrder:
		return "the messages of " + sessions, "because " + r.awaited + " has not handed over older ones"
	case waits.MovedQueue:
		return "the jobs and QoS 2 messages of " + sessions, "because " + r.awaited + " has not handed over what it had queued for them"
	case waits.Spool:
		return human.Count(r.Count, "message"), "because their receivers are on " + r.awaited
	}
	return "work", "which needs " + r.awaited
}

func (r report) countJobsAndMessages() string {
	messages := human.Count(r.Messages, "QoS 2 message")
	if r.Count == r.Messages {
		return messages
	}
	return human.Count(r.Count-r.Messages, "job") + " and " + messages
}

// advise returns the reason why release-held may not end the wait, if there is one, and the steps that an operator can take.
func (r report) advise() (obstacle, help string) {
	start := "Start " + r.awaited + ", or repair the network."
	switch r.Obstacle {
	case waits.NoObstacle:
		if r.Name == "" { // the node has lost its metadata
			return "", "Join " + r.node + ` to its former cluster. Its first client or releasing the held work also ends the wait, ` +
				"but jobs may then be done twice."
		}
		if r.NeedsProof {
			return "", start + " If you know that it is off, releasing the held work continues without it. " +
				"Work that it has done without this node is then done twice. Add a witness, so that a majority can make this decision within seconds."
		}
		return "", start + " If that takes too long, releasing the held work treats that node as down. " +
			"Work may then be done twice or out of order, and its clean sessions end."
	case waits.NodeRuns:
		help = "Check the disk and the log of " + r.awaited + ", and the network between the nodes."
		if r.Kind == waits.TopicGrant {
			help = "Look for a slow or hung worker, and for jobs that keep failing. If there are none, check the disk and the log of " + r.awaited + "."
		}
		return r.awaited + " is running, and can still answer", help
	case waits.NodeIsNeeded:
		return "no other node can stand in for " + r.awaited, start + " If that node is permanently lost, remove it from the cluster."
	case waits.NoMajority:
		return r.node + " has no majority, and may not decide alone", start + " Also start any other node that is down."
	case waits.NotServing:
		return r.node + " is not ready itself", "Fix the problem that keeps " + r.node + " from being ready."
	case waits.Ending:
	}
	return r.node + " is already about to continue without " + r.awaited, "If the wait lasts, check the disk and the log of " + r.node + "."
}

// FormatSeconds returns an approximate duration, such as "70 s" or "3 h".
func FormatSeconds(s float64) string {
	const minute, hour, day = 60, 3600, 86400
	switch {
	case s < 2*minute:
		return fmt.Sprintf("%.0f s", s)
	case s < 2*hour:
		return fmt.Sprintf("%.0f min", s/minute)
	case s < 2*day:
		return fmt.Sprintf("%.0f h", s/hour)
	}
	return fmt.Sprintf("%.0f d", s/day)
}
