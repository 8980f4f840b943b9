package worker

import (
	"cmp"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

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
