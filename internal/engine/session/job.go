package session

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A worker publishes to $job/ACTION/PACKET_ID to say what should happen to a job that it holds. That works with every version of MQTT
// and at any point of a QoS 2 exchange. It needs no permission, because it reaches only the worker's own jobs. The payload is
// the error that a dead letter shows.

const (
	jobPrefix = "$job/"
	// attemptProperty is the user property with the number of an attempt.
	attemptProperty = "job-attempt"
)

var errJobTopic = errors.New("the topic must be $job/retry/ID, $job/dead/ID or $job/extend/ID, with the packet identifier of the job")

func isJobRequest(topic string) bool { return strings.HasPrefix(topic, jobPrefix) }

func (c *conn) applyJobRequest(p *packet.Publish) error {
	action, number, _ := strings.Cut(p.Topic[len(jobPrefix):], "/")
	pid, err := strconv.ParseUint(number, 10, 16)
	if err != nil {
		return errJobTopic
	}
	switch action {
	case "retry":
		return c.attachment.RecordRequest(uint16(pid), queue.RequestRetry, c.readJobError(p.Payload))
	case "dead":
		return c.attachment.RecordRequest(uint16(pid), queue.RequestDeadLetter, c.readJobError(p.Payload))
	case "extend":
		return c.attachment.RecordRequest(uint16(pid), queue.RequestMoreTime, "")
	}
	return errJobTopic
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

// addAttempt returns a copy of the properties of a job, which may be nil, with the number of the attempt. A number that the publisher
// has passed on from its own job is removed.
func addAttempt(properties *message.Properties, attempt uint32) *message.Properties {
	var p message.Properties
	if properties != nil {
		p = *properties
	}
	p.User = slices.DeleteFunc(slices.Clone(p.User), func(u message.UserProperty) bool { return u.Name == attemptProperty })
	p.User = append(p.User, message.UserProperty{Name: attemptProperty, Value: strconv.FormatUint(uint64(attempt), 10)})
	return &p
}
