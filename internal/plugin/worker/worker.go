// Package worker provides the built-in member of a declared group, which sinks and the call TakeJobs use.
//
// A member is a clean MQTT session within the process, so it needs no queue, retries or failover of its own, and operators see and
// control it like any other member. The connection only opens and ends that session. Jobs and their results pass directly between
// the member and its queue. A job of any QoS stays on its dispatcher's disk until the member ends it, and returns if the member or
// its node fails.
package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

// MaxWindow is the largest Options.Window, because each job needs a packet identifier.
const MaxWindow = math.MaxUint16

// Host creates the members of one node.
type Host struct {
	// Dial opens a connection to the node, and calls onClosed when the node has finished with it.
	Dial func(l *session.Listener, onClosed func()) net.Conn
	// CheckReady returns the reason why the node cannot take a member yet, or nil.
	CheckReady func() error
	// OnTimeout is called for each job that has exceeded an ack timeout which its member applies itself.
	OnTimeout func()

	failures sync.Map // the last error, by client id
}

// CountTimeout reports a job that is overdue.
func (h *Host) CountTimeout() { h.OnTimeout() }

// SetFailure shows operators the error with which all jobs of a member fail. nil removes it, and must follow when the member ends.
func (h *Host) SetFailure(clientID string, err error) {
	if err == nil {
		h.failures.Delete(clientID)
	} else {
		h.failures.Store(clientID, fmt.Sprintf("%.*s", maxReason, err.Error()))
	}
}

// FindFailure returns the error from SetFailure, or "".
func (h *Host) FindFailure(clientID string) string {
	value, _ := h.failures.Load(clientID)
	text, _ := value.(string)
	return text
}

// Options describe a member.
type Options struct {
	Group groupinfo.Key
	// Name is shown to operators. The client id is $worker/NAME/RANDOM.
	Name string
	// Window is the number of jobs that the member holds at once. A smaller window of the group takes precedence. The member gets
	// fewer jobs if their size exceeds max_inflight_bytes or, without that setting, max_online_bytes.
	Window int
	// Prefetch is the number of further jobs that the member may get in advance while it is fast.
	Prefetch int
	// KeepsOrder makes Member.Retry and Member.Return recall all other jobs of the topic; see groupinfo.Declaration.BatchesInOrder.
	KeepsOrder bool
}

// Join adds a member to a group. ctx limits only this call. It fails whenever the node would refuse a client or its subscription,
// so the caller should try again after a pause.
func (h *Host) Join(ctx context.Context, o Options) (*Member, error) {
	if o.Window < 1 || o.Window > MaxWindow {
		return nil, fmt.Errorf("the window must be between 1 and %d", MaxWindow)
	}
	if err := h.CheckReady(); err != nil {
		return nil, fmt.Errorf("joining the group: %w", err)
	}
	m := newMember(message.WorkerPrefix+o.Name+"/"+rand.Text()[:12], o.Group.Subscription())
	m.keepsOrder = o.KeepsOrder
	if o.Prefetch > 0 {
		m.parallel = o.Window
	}
	m.conn = newConnection(h.Dial(&session.Listener{
		Name: o.Name, Type: "worker", Mountpoint: o.Group.Mountpoint, AllowedVersions: []byte{packet.V5},
		Traits: session.Traits{IsTrusted: true, IsMovable: true, Receiver: receiver{m}},
	}, m.closed.Close))
	stop := context.AfterFunc(ctx, m.conn.disconnect)
	err := m.conn.subscribe(m.clientID, m.filter, uint16(min(o.Window+o.Prefetch, MaxWindow)))
	if !stop() {
		err = cmp.Or(ctx.Err(), err)
	}
	go m.awaitEnd() // Leave and Abort wait for it
	if err != nil {
		m.Leave()
		return nil, fmt.Errorf("joining the group: %w", err)
	}
	return m, nil
}

// Job is one attempt at a message of a group. It shares memory with the broker, so it must not be changed.
type Job struct {
	// ID identifies the message for ever, in 32 hexadecimal digits. Like ReceivedAt, it is the same in every attempt, and after a
	// failover, a move to another group, the replay of a dead letter, or the restore of a backup.
	ID string
	// ReceivedAt is the time at which a group first accepted the message, or at which a delayed one was due, in whole microseconds.
	ReceivedAt time.Time
	Topic      string
	// QoS is that of the PUBLISH.
	QoS byte
	// ClientID is that of the publisher.
	ClientID string
	// Sender is known only for the messages of a sink with a statement.
	Sender message.Sender
	// Retain is the flag of the PUBLISH.
	Retain  bool
	Payload []byte
	// IsCopy: the job comes from a history, and has the ID of an earlier one. CopyID tells it from that one and from other copies.
	// It is empty for a copy in a cluster that was not finalized.
	IsCopy bool
	CopyID string
	// IsByTopic says that the job was accepted under the policy by_topic.
	IsByTopic bool
	// Attempt begins with 1.
	Attempt    int
	Properties message.Properties

	// recalls is queue.Out.Recalls.
	recalls uint32
	// begunAt is the time at which a Pacer last began an attempt with the job, or 0.
	begunAt monotonic.Instant
}

func newJob(o *queue.Out) *Job {
	m, receivedAt := o.Message, int64(o.ReceivedAt)
	if !o.IsJob { // a group that is no longer declared passes QoS 0 on at once
		receivedAt = time.Now().UnixMicro()
	}
	id, origin := m.FindJobID(receivedAt), cmp.Or(m.Origin, &message.Origin{})
	j := &Job{
		ID: id.String(), ReceivedAt: id.Time(), Topic: m.Topic, QoS: m.QoS, ClientID: m.Publisher, Payload: m.Payload,
		Attempt: max(int(o.Attempt), 1), Properties: *cmp.Or(m.Properties, &message.Properties{}), Sender: origin.Sender, Retain: m.Retain,
		IsCopy: o.IsCopy, IsByTopic: o.IsByTopic, recalls: o.Recalls,
	}
	if o.CopiedAt != 0 {
		j.CopyID = id.CopiedAt(int64(o.CopiedAt)).String()
	}
	return j
}

// HashTopic returns the same number for all jobs that have to keep their order.
func (j *Job) HashTopic() uint64 { return dispatch.HashTopic(j.Topic) }

// jobOverhead is about the number of bytes that the ID and the other fields of a job add to a write.
const jobOverhead = 128

// Size estimates the bytes that a job takes in a write.
func (j *Job) Size() int { return len(j.Topic) + len(j.Payload) + jobOverhead }

func (j *Job) describe() blame.Message {
	return blame.Message{ID: j.ID, Topic: j.Topic, ReceivedAt: j.ReceivedAt, IsRetry: j.Attempt > 1}
}

// WithoutOrigin returns a copy that lacks the properties of the setting origin_properties. The broker has added them, so a target
// must not refuse a job that is too large only because of them.
func (j *Job) WithoutOrigin() *Job {
	plain := *j
	plain.Properties = *j.Properties.WithoutOrigin()
	return &plain
}
