// Package waits has the one form in which a node reports work that waits for another node.
//
// Each package that makes work wait lists its waits when somebody asks, so the path of a message does nothing for the report. Package
// failover adds when a wait ends, and whether an operator may end it. Package waitreport turns it into words.
package waits

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Brief is the time for which work may wait for a running node without being reported.
const Brief = 5 * time.Second

// Kind says what waits. Its values are those of the API and of a label.
type Kind string

// The kinds. Each comment names the unit of Wait.Count.
const (
	// HeldWork is the stored work that the holder of this node's replica may have delivered. Its jobs and Wait.Messages are counted.
	HeldWork Kind = "held_work"
	// Takeover is the work of an unreachable node whose replica is on this node. Only its waiting jobs are counted.
	Takeover Kind = "takeover"
	// DispatchedJobs are the jobs that this node has given to clean members on an unreachable node.
	DispatchedJobs Kind = "dispatched_jobs"
	// DoubtfulJobs are the QoS 2 jobs and messages on this node that an unreachable node may have accepted or delivered too, and the
	// jobs whose keys it may know.
	DoubtfulJobs Kind = "doubtful_jobs"
	// TopicOrder are the jobs with the policy by_topic while an unreachable node may have older ones.
	TopicOrder Kind = "topic_order"
	// TopicGrant are the topics for which a running node has not granted the next job.
	TopicGrant Kind = "topic_grant"
	// MessageOrder are the sessions in which a message waits until the older ones have arrived from a node.
	MessageOrder Kind = "message_order"
	// MovedQueue are the sessions whose former owner has not handed over their queues.
	MovedQueue Kind = "moved_queue"
	// Spool are the messages in the outboxes for a node that is unreachable, or keeps refusing them.
	Spool Kind = "spool"
)

// ListKinds returns all kinds, in the order in which they are reported.
func ListKinds() []Kind {
	return []Kind{HeldWork, Takeover, DispatchedJobs, DoubtfulJobs, TopicOrder, TopicGrant, MessageOrder, MovedQueue, Spool}
}

// Obstacle is the reason why an operator may not end a wait.
type Obstacle uint8

const (
	// NoObstacle means that an operator may end the wait.
	NoObstacle Obstacle = iota
	// NodeRuns means that the awaited node is running, so it can still answer.
	NodeRuns
	// NodeIsNeeded means that no other node can do the work of the awaited one.
	NodeIsNeeded
	// NoMajority means that this node may not decide alone.
	NoMajority
	// NotServing means that this node is catching up, or has stepped aside.
	NotServing
	// Ending means that the node is already doing what ends the wait.
	Ending
)

// Wait is all work of one kind on this node that waits for one other node.
type Wait struct {
	Kind Kind
	// For is the awaited node, and Name its name. Both are zero if this node does not know it.
	For  message.NodeID
	Name string
	// Count is the amount of work, and Groups has the part of each shared group in it.
	Count  int64
	Groups map[groupinfo.Key]int64
	// Messages is the part of Count that consists of QoS 2 messages for ordinary subscribers. Those of an offline session may be missing.
	Messages int64
	// Unchecked is the part of Count that consists of jobs whose keys that node may know.
	Unchecked int64
	// Until is the time at which the wait ends without that node. It is zero or has passed if no time limit applies.
	Until    time.Time
	Obstacle Obstacle
	// NeedsProof: Until does not apply to QoS 2, nor to jobs of QoS 0. They wait for that node or for an operator.
	NeedsProof bool
	// RefusesClients: this node serves nobody meanwhile.
	RefusesClients bool
}

// AddGroup counts some work of a shared group.
func (w *Wait) AddGroup(k groupinfo.Key, count int64) {
	if count == 0 {
		return
	}
	if w.Groups == nil {
		w.Groups = map[groupinfo.Key]int64{}
	}
	w.Groups[k] += count
	w.Count += count
}

// AddMessages counts some messages for ordinary subscribers.
func (w *Wait) AddMessages(count int64) {
	w.Messages += count
	w.Count += count
}

// CanBeReleased reports whether an operator may end the wait.
func (w Wait) CanBeReleased() bool { return w.Obstacle == NoObstacle }

// IsSameAs reports whether two reports are about the same wait.
func (w Wait) IsSameAs(other Wait) bool { return w.Kind == other.Kind && w.For == other.For }

// List collects waits, and has at most one for each kind and node.
type List []Wait

// Add adds the work of a wait, unless it has none. The later time limit applies to the sum.
func (l *List) Add(w Wait) {
	if w.Count == 0 {
		return
	}
	for i := range *l {
		if sum := &(*l)[i]; sum.IsSameAs(w) {
			sum.merge(w)
			return
		}
	}
	*l = append(*l, w)
}

func (w *Wait) merge(other Wait) {
	total := w.Count + other.Count
	for k, count := range other.Groups {
		w.AddGroup(k, count)
	}
	w.Count, w.Messages = total, w.Messages+other.Messages
	w.Unchecked += other.Unchecked
	if other.Until.After(w.Until) {
		w.Until = other.Until
	}
}
