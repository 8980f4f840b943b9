package message

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Message is one accepted PUBLISH. It is immutable once it has left the
// session that accepted it: fan-out to queues, links and disk shares the
// pointer. The disk has one message for each ID, so a changed copy with the same
// ID may be lost. Fields that differ between queues belong to msgstore.Entry.
type Message struct {
	ID         ID
	Mountpoint string
	Topic      string
	Payload    []byte
	// QoS of the PUBLISH, 0 to 2; a delivery may lower it.
	QoS byte
	// Retain is the flag of the PUBLISH; a delivery clears it unless the
	// subscription has retain-as-published.
	Retain bool
	// IsImmediate says that the publisher set an expiry interval of 0, so the message does not wait for a client that is offline.
	IsImmediate bool
	// RetainedLonger is the number of seconds by which the retained copy outlasts Expires, or NeverExpires. It is 0
	// unless Expires is the broker's lifetime for queued messages.
	RetainedLonger uint32
	// Publisher is the client id that sent it, for No Local; "" for messages
	// of the broker itself.
	Publisher string
	// Expires is the moment after which the message must not be delivered,
	// in Unix milliseconds of the steady clock; 0 means never.
	Expires int64
	// Properties are nil when the publisher set none.
	Properties *Properties
	// Origin is nil unless the message is delayed, or goes to a history or to a sink with a statement.
	Origin *Origin

	block *block // its memory, if Release may be called; else nil
}

// Properties are the PUBLISH properties of MQTT 5 that travel to subscribers
// unaltered, in order (MQTT 5.0 §3.3.2.3). Message expiry is Message.Expires.
type Properties struct {
	PayloadFormat  byte
	HasFormat      bool
	HasCorrelation bool
	ContentType    string
	// EmptyContentType: the publisher set a content type of no characters.
	EmptyContentType bool
	ResponseTopic    string
	CorrelationData  []byte
	User             []UserProperty
}

// UserProperty is one name–value pair; names may repeat and order counts.
type UserProperty struct{ Name, Value string }

// Expired reports whether the message must no longer be delivered at now
// (Unix milliseconds).
func (m *Message) Expired(now int64) bool { return m.Expires != 0 && now >= m.Expires }

// AnnouncedExpiry returns the moment, in Unix milliseconds or 0 for never, from which a PUBLISH takes its expiry interval.
// retain is the flag of that PUBLISH. With it, the receiver may be a broker that keeps a retained copy.
func (m *Message) AnnouncedExpiry(retain bool) int64 {
	switch {
	case !retain || m.Expires == 0:
		return m.Expires
	case m.RetainedLonger == NeverExpires:
		return 0
	}
	return m.Expires + int64(m.RetainedLonger)*1000
}

// Size returns the approximate number of bytes that the message holds in
// memory, for limits and gauges.
func (m *Message) Size() int {
	n := 160 + len(m.Topic) + len(m.Payload) + len(m.Mountpoint) + len(m.Publisher) + m.Origin.size()
	if p := m.Properties; p != nil {
		n += 96 + len(p.ContentType) + len(p.ResponseTopic) + len(p.CorrelationData)
		for _, u := range p.User {
			n += 32 + len(u.Name) + len(u.Value)
		}
	}
	return n
}

// Sender describes the client that has published a message. A field is zero if it is unknown.
type Sender struct {
	Username string
	Address  netip.Addr
}

// Origin has the facts about a PUBLISH that only sinks and "mqadmin group work" need.
type Origin struct {
	Sender
	// Due and Digest are the JobID of a message that can get several IDs: a delayed one each time that a node publishes it, and one of
	// ProduceJobs each time that it is sent. Due is 0 for other messages.
	Due    int64
	Digest uint64
}

// size returns the approximate number of bytes in memory. o may be nil.
func (o *Origin) size() int {
	if o == nil {
		return 0
	}
	return 64 + len(o.Username)
}

func (o *Origin) appendBinary(b []byte) []byte {
	b = appendBytes(appendString(b, o.Username), o.Address.AsSlice())
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(o.Due)), o.Digest)
}

func (r *reader) readOrigin() *Origin {
	o := &Origin{}
	o.Username = r.string()
	o.Address, _ = netip.AddrFromSlice(r.raw()) // an unknown address has no bytes
	o.Due, o.Digest = int64(r.uvarint()), r.uvarint()
	return o
}

// The user properties that the broker adds on the topics of the setting origin_properties.
const (
	OriginClientID = "origin-client-id"
	OriginUsername = "origin-username"
	OriginTime     = "origin-time"
)

const (
	// originTimeLayout is RFC 3339 with a fixed width, so that the texts sort like the times.
	originTimeLayout = "2006-01-02T15:04:05.000Z07:00"
	// maxPropertyBytes is the limit of a string in MQTT.
	maxPropertyBytes = 65535
)

// IsOrigin reports whether u has one of the three names. It ignores letter case, as many receivers of headers do.
func (u UserProperty) IsOrigin() bool {
	return strings.EqualFold(u.Name, OriginClientID) || strings.EqualFold(u.Name, OriginUsername) || strings.EqualFold(u.Name, OriginTime)
}

// HasOrigin reports whether WithoutOrigin would remove a property. p may be nil.
func (p *Properties) HasOrigin() bool {
	return p != nil && slices.ContainsFunc(p.User, UserProperty.IsOrigin)
}

// WithoutOrigin returns the other properties. It does not change p, which may be nil.
func (p *Properties) WithoutOrigin() *Properties {
	if !p.HasOrigin() {
		return p
	}
	rest := *p
	rest.User = slices.DeleteFunc(slices.Clone(p.User), UserProperty.IsOrigin)
	return &rest
}

// WithOrigin returns a copy of p that names a publisher, and no other. p may be nil. username is empty for an anonymous client.
func (p *Properties) WithOrigin(clientID, username string, at time.Time) *Properties {
	var all Properties
	if p != nil {
		all = *p.WithoutOrigin()
	}
	all.User = append(make([]UserProperty, 0, len(all.User)+3), all.User...)
	all.User = append(all.User, UserProperty{OriginClientID, toPropertyValue(clientID)})
	if username != "" {
		all.User = append(all.User, UserProperty{OriginUsername, toPropertyValue(username)})
	}
	all.User = append(all.User, UserProperty{OriginTime, at.UTC().Format(originTimeLayout)})
	return &all
}

// toPropertyValue replaces the characters for which a subscriber may close its connection (MQTT 5.0 §1.5.4). A name from a plugin
// or a certificate can have any bytes.
func toPropertyValue(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.Is(unicode.Noncharacter_Code_Point, r) {
			return unicode.ReplacementChar
		}
		return r
	}, name)
	if len(name) > maxPropertyBytes {
		return strings.ToValidUTF8(name[:maxPropertyBytes], "")
	}
	return name
}
