package session

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A worker publishes to $job/ACTION/PACKET_ID to say what should happen to a job that it holds. That works with every version of MQTT
// and at any point of a QoS 2 exchange. It needs no permission, because it reaches only the worker's own jobs. The payload is
// the error that the job then shows. A retry can have a further level with its delay in seconds. The job's ID can replace the
// packet identifier, which some libraries hide.

const (
	jobPrefix = "$job/"
	// The user properties with the number of an attempt, and with the ID of the job.
	attemptProperty = "job-attempt"
	idProperty      = "job-id"
)

var (
	errJobTopic = errors.New("the topic must be $job/retry/ID, $job/retry/ID/SECONDS, $job/dead/ID or $job/extend/ID, with the job's packet identifier or ID")
	errJobDelay = errors.New("the delay in $job/retry/ID/SECONDS must be a whole number, so the job gets the retry delay of its group")
)

func isJobRequest(topic string) bool { return strings.HasPrefix(topic, jobPrefix) }

func (c *conn) applyJobRequest(p *packet.Publish) error {
	action, rest, _ := strings.Cut(p.Topic[len(jobPrefix):], "/")
	number, delay, hasDelay := strings.Cut(rest, "/")
	pid, isValid := c.findPacketID(number)
	switch {
	case !isValid:
	case action == "retry" && hasDelay:
		return c.requestDelayedRetry(pid, delay, c.readJobError(p.Payload))
	case hasDelay:
	case action == "retry":
		return c.attachment.RecordRequest(pid, queue.RequestRetry, queue.Failure{Text: c.readJobError(p.Payload)})
	case action == "dead":
		return c.attachment.RecordRequest(pid, queue.RequestDeadLetter, queue.Failure{Text: c.readJobError(p.Payload)})
	case action == "extend":
		return c.attachment.RecordRequest(pid, queue.RequestMoreTime, queue.Failure{})
	}
	return errJobTopic
}

// findPacketID returns 0 for the ID of a job that the client does not hold.
func (c *conn) findPacketID(text string) (pid uint16, isValid bool) {
	if id, isJobID := message.ParseJobID(text); isJobID {
		return c.attachment.FindPacketID(id), true
	}
	number, err := strconv.ParseUint(text, 10, 16)
	return uint16(number), err == nil
}

// requestDelayedRetry asks for the retry even if the delay is invalid, because the acknowledgement would otherwise complete the job.
func (c *conn) requestDelayedRetry(pid uint16, delay, errorText string) error {
	seconds, err := strconv.ParseUint(delay, 10, 32)
	if err != nil {
		return cmp.Or(c.attachment.RecordRequest(pid, queue.RequestRetry, queue.Failure{Text: errorText}), errJobDelay)
	}
	return c.attachment.RecordRequest(pid, queue.RequestRetry, queue.Failure{Text: errorText, Deferral: queue.ChooseDelay(time.Duration(seconds) * time.Second)})
}

// readJobError returns the payload of a request as valid text. It cuts a long one, because after a refusal the acknowledgement would
// complete a job that has failed.
func (c *conn) readJobError(payload []byte) string {
	limit := c.m.cfg.Settings().MaxJobErrorSize
	if limit == 0 {
		return ""
	}
	// A replacement character is longer than the byte that it replaces, so the limit applies to the result.
	text := strings.ToValidUTF8(string(payload[:min(len(payload), limit+utf8.UTFMax)]), "\uFFFD")
	if len(text) <= limit && len(payload) <= limit {
		return text
	}
	c.m.count.jobErrorsCut.Inc()
	return strings.ToValidUTF8(text[:min(len(text), limit)], "") + "…"
}

// applyJobRequestEarly applies a request as soon as it is read. Its PUBLISH may be deferred, and the acknowledgement of the job would
// then overtake it.
func (c *conn) applyJobRequestEarly(p packet.Packet) {
	if p, ok := p.(*packet.Publish); ok && isJobRequest(p.Topic) && c.isAttached() {
		c.jobAnswers.Push(c.applyJobRequest(p))
	}
}

// takeJobAnswer returns the result of a request. A topic alias is known only now, so such a request has not been applied yet.
func (c *conn) takeJobAnswer(p *packet.Publish, hasAliasOnly bool) error {
	if hasAliasOnly || c.jobAnswers.Len() == 0 {
		return c.applyJobRequest(p)
	}
	return c.jobAnswers.PopFront()
}

// answerJobRequest reports a failed request to the operator too, because only MQTT 5 with QoS 1 or 2 can tell the client.
func (c *conn) answerJobRequest(topic string, answer error, slot *ackSlot) {
	if answer == nil {
		slot.complete(packet.Success, "")
		return
	}
	c.reportDeniedPublish(topic, answer.Error())
	slot.complete(c.refusalReason(packet.TopicNameInvalid), answer.Error())
}

// addAttempt returns a copy of the properties of a job, which may be nil, with its ID and the number of the attempt. Those that the
// publisher has passed on from its own job are removed.
func addAttempt(properties *message.Properties, o *queue.Out) *message.Properties {
	var p message.Properties
	if properties != nil {
		p = *properties
	}
	id := o.Message.FindJobID(int64(o.ReceivedAt)).CopiedAt(int64(o.CopiedAt))
	p.User = slices.DeleteFunc(slices.Clone(p.User), func(u message.UserProperty) bool { return u.Name == attemptProperty || u.Name == idProperty })
	p.User = append(p.User,
		message.UserProperty{Name: attemptProperty, Value: strconv.FormatUint(uint64(o.Attempt), 10)}, message.UserProperty{Name: idProperty, Value: id.String()})
	return &p
}
