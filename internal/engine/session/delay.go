package session

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// With the topic $delayed/N/TOPIC, a client asks for a message to be published later. Plugins and permissions see only TOPIC.

// DelayPrefix begins the topic of a delayed message.
const DelayPrefix = "$delayed/"

// firstUnixTime is the lowest N that is a Unix time instead of a number of seconds, as in EMQX.
const firstUnixTime = 42949670

// Errors for a topic with DelayPrefix.
var (
	ErrDelayInvalid = errors.New("cannot delay the message")
	ErrDelayOff     = errors.New("the topic is reserved for the broker; to use " + DelayPrefix + ", set delayed_publish = on")
)

// explainReserved returns the cause of refusing a topic for which topic.IsReserved is true.
func explainReserved(name string) string {
	if strings.HasPrefix(name, DelayPrefix) {
		return ErrDelayOff.Error()
	}
	return topic.ReservedText
}

// ErrNeedsNoRule is the result of ResolveTopic for a topic that every client may use.
var ErrNeedsNoRule = errors.New("a worker's request about its own job needs no rule")

// ResolveTopic returns the topic to which the rules apply if a client publishes to name. The error says why no rule applies.
func (m *Manager) ResolveTopic(name string) (string, error) {
	if isJobRequest(name) {
		if action, _, _ := strings.Cut(name[len(jobPrefix):], "/"); !slices.Contains([]string{"retry", "dead", "extend"}, action) {
			return name, errJobTopic
		}
		return name, ErrNeedsNoRule
	}
	name, _, err := m.readDelay(name)
	if err == nil && topic.IsReserved(name) {
		err = errors.New(explainReserved(name))
	}
	return name, err
}

// delay is the content of a topic with DelayPrefix.
type delay struct {
	seconds uint64
	topic   string
}

func parseDelay(name string) (delay, error) {
	number, topic, _ := strings.Cut(name[len(DelayPrefix):], "/")
	seconds, err := strconv.ParseUint(number, 10, 40) // so that microseconds cannot overflow
	switch {
	case err != nil || topic == "":
		return delay{}, fmt.Errorf("%w: the topic must be %sN/TOPIC, where N is a whole number of seconds or a Unix time in seconds", ErrDelayInvalid, DelayPrefix)
	case strings.HasPrefix(topic, DelayPrefix):
		return delay{}, fmt.Errorf("%w: the topic has the prefix %s twice; use one prefix with the whole delay", ErrDelayInvalid, DelayPrefix)
	}
	return delay{seconds, topic}, nil
}

// findDue returns a time of the steady clock, which may be in the past.
func (m *Manager) findDue(d delay) time.Time {
	clock := m.cfg.Clock
	if d.seconds < firstUnixTime {
		return clock.Now().Add(time.Duration(d.seconds) * time.Second)
	}
	if clock != nil {
		clock.Check() // the wall clock may have been set a moment ago
	}
	return time.Unix(int64(d.seconds), 0).Add(-clock.WallAhead())
}

func (m *Manager) asksForDelay(topic string) bool {
	return strings.HasPrefix(topic, DelayPrefix) && m.cfg.Settings().DelayedPublish
}

// readDelay returns the topic to which a message goes, and its due time. That is 0 unless the message is delayed.
func (m *Manager) readDelay(name string) (topic string, due ticket.Time, err error) {
	if !m.asksForDelay(name) {
		return name, 0, nil
	}
	d, err := parseDelay(name)
	if err != nil {
		return name, 0, err
	}
	at := m.findDue(d)
	switch wait, limit := m.cfg.Clock.Until(at), m.cfg.Settings().MaxPublishDelay; {
	case wait > limit:
		return name, 0, fmt.Errorf("%w: it would wait for longer than max_publish_delay, which is %.0f seconds", ErrDelayInvalid, limit.Seconds())
	case wait < -firstUnixTime*time.Second:
		return name, 0, fmt.Errorf("%w: a number from %d on is a Unix time in seconds, and %d is too far in the past", ErrDelayInvalid, firstUnixTime, d.seconds)
	}
	return d.topic, m.clampDue(at), nil
}

// clampDue rounds up, and replaces a time in the past by the present.
func (m *Manager) clampDue(at time.Time) ticket.Time {
	return ticket.Time(max(at.Add(time.Microsecond-1).UnixMicro(), m.cfg.Clock.Now().UnixMicro()))
}

// readWillDelay is readDelay at the end of a connection. The will was checked at its beginning, and nobody could be told of a refusal now.
func (m *Manager) readWillDelay(name string) (topic string, due ticket.Time) {
	if !strings.HasPrefix(name, DelayPrefix) {
		return name, 0
	}
	d, err := parseDelay(name)
	if err != nil { // a plugin has chosen the topic
		return name, 0
	}
	return d.topic, m.clampDue(m.findDue(d))
}

// postponeExpiry lets the expiry interval of a message begin at its due time.
func (m *Manager) postponeExpiry(msg *message.Message, due ticket.Time) {
	if due != 0 && msg.Expires != 0 {
		msg.Expires += max(int64(due/1000)-m.cfg.Clock.Millis(), 0)
	}
}

// refuseDelay answers a PUBLISH whose delay is invalid. An MQTT 3 client with QoS 1 or 2 is disconnected, because its acknowledgement
// would mean success.
func (c *conn) refuseDelay(topic string, slot *ackSlot, err error) (staysOpen bool) {
	c.reportDeniedPublish(topic, err.Error())
	if slot != nil && c.version != packet.V5 {
		slot.skip()
		return c.fail(packet.TopicNameInvalid, err.Error())
	}
	slot.complete(packet.TopicNameInvalid, err.Error())
	return true
}
