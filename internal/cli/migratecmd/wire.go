package migratecmd

import (
	"errors"
	"io"

	v5 "github.com/eclipse/paho.golang/packets"
	v4 "github.com/eclipse/paho.mqtt.golang/packets"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// retained is a retained message as VerneMQ sends it.
type retained struct {
	topic      string
	payload    []byte
	expiry     uint32 // seconds that are left; 0 for ever
	properties *pb.MessageProperties
}

// event is a packet from VerneMQ; the zero value is ignored.
type event struct {
	publish   *retained // a message with the retain flag
	ack       []byte    // reasons of a SUBACK, none for an UNSUBACK; not nil
	puback    uint16    // identifier of a message that wants its acknowledgement, with publish
	goodbye   error     // why VerneMQ ends the connection
	connack   bool
	refusal   string // of CONNACK, "" if the client is accepted
	maxPacket uint32 // of CONNACK: the largest packet that VerneMQ takes, 0 if it does not say
	tooNew    bool   // the refusal is about the protocol's version
}

// protocol writes and reads the packets of one version of MQTT.
type protocol interface {
	connect(w io.Writer, id, username, password string) error
	subscribe(w io.Writer, id uint16, filters []string) error
	unsubscribe(w io.Writer, id uint16, filters []string) error
	acknowledge(w io.Writer, id uint16) error
	disconnect(w io.Writer) error
	next(r io.Reader) (event, error)
}

// mqtt5 parses properties and expiry of messages.
type mqtt5 struct{}

func write5(w io.Writer, kind byte, fill func(v5.Packet)) error {
	p := v5.NewControlPacket(kind)
	if fill != nil {
		fill(p.Content)
	}
	_, err := p.WriteTo(w)
	return err
}

func (mqtt5) connect(w io.Writer, id, username, password string) error {
	return write5(w, v5.CONNECT, func(p v5.Packet) {
		c := p.(*v5.Connect)
		c.ClientID, c.CleanStart = id, true
		c.Username, c.UsernameFlag, c.Password, c.PasswordFlag = username, username != "", []byte(password), password != ""
	})
}

func (mqtt5) subscribe(w io.Writer, id uint16, filters []string) error {
	return write5(w, v5.SUBSCRIBE, func(p v5.Packet) {
		s := p.(*v5.Subscribe)
		s.PacketID = id
		for _, f := range filters {
			s.Subscriptions = append(s.Subscriptions, v5.SubOptions{Topic: f, QoS: 1})
		}
	})
}

func (mqtt5) unsubscribe(w io.Writer, id uint16, filters []string) error {
	return write5(w, v5.UNSUBSCRIBE, func(p v5.Packet) { s := p.(*v5.Unsubscribe); s.PacketID, s.Topics = id, filters })
}

func (mqtt5) acknowledge(w io.Writer, id uint16) error {
	return write5(w, v5.PUBACK, func(p v5.Packet) { p.(*v5.Puback).PacketID = id })
}

func (mqtt5) disconnect(w io.Writer) error { return write5(w, v5.DISCONNECT, nil) }

func (mqtt5) next(r io.Reader) (event, error) {
	p, err := v5.ReadPacket(r)
	if err != nil {
		return event{}, err
	}
	switch c := p.Content.(type) {
	case *v5.Connack:
		e := event{connack: true, tooNew: c.ReasonCode == v5.ConnackUnsupportedProtocolVersion}
		if c.ReasonCode != v5.ConnackSuccess {
			e.refusal = c.Reason()
		}
		if size := c.Properties.MaximumPacketSize; size != nil {
			e.maxPacket = *size
		}
		return e, nil
	case *v5.Suback:
		return event{ack: append([]byte{}, c.Reasons...)}, nil
	case *v5.Unsuback:
		return event{ack: []byte{}}, nil
	case *v5.Disconnect:
		return event{goodbye: errors.New(c.Reason())}, nil
	case *v5.Publish:
		e := event{puback: c.PacketID}
		if c.Retain {
			e.publish = &retained{topic: c.Topic, payload: c.Payload, properties: properties(c.Properties)}
			if s := c.Properties.MessageExpiry; s != nil {
				e.publish.expiry = *s
			}
		}
		return e, nil
	}
	return event{}, nil
}

// properties are those that subscribers get, nil when there are none.
func properties(p *v5.Properties) *pb.MessageProperties {
	if p.PayloadFormat == nil && p.ContentType == "" && p.ResponseTopic == "" && p.CorrelationData == nil && len(p.User) == 0 {
		return nil
	}
	out := &pb.MessageProperties{ResponseTopic: p.ResponseTopic, CorrelationData: p.CorrelationData}
	if p.PayloadFormat != nil {
		out.PayloadFormat = new(uint32(*p.PayloadFormat))
	}
	if p.ContentType != "" {
		out.ContentType = new(p.ContentType)
	}
	for _, u := range p.User {
		out.UserProperties = append(out.UserProperties, &pb.UserProperty{Name: u.Key, Value: u.Value})
	}
	return out
}

// mqtt4 is MQTT 3.1.1, for VerneMQs that do not allow MQTT 5.
type mqtt4 struct{}

func (mqtt4) connect(w io.Writer, id, username, password string) error {
	c := v4.NewControlPacket(v4.Connect).(*v4.ConnectPacket)
	c.ProtocolName, c.ProtocolVersion, c.CleanSession, c.ClientIdentifier = "MQTT", 4, true, id
	c.Username, c.UsernameFlag, c.Password, c.PasswordFlag = username, username != "", []byte(password), password != ""
	return c.Write(w)
}

func (mqtt4) subscribe(w io.Writer, id uint16, filters []string) error {
	s := v4.NewControlPacket(v4.Subscribe).(*v4.SubscribePacket)
	s.MessageID, s.Topics, s.Qoss = id, filters, make([]byte, len(filters))
	for i := range s.Qoss {
		s.Qoss[i] = 1
	}
	return s.Write(w)
}

func (mqtt4) unsubscribe(w io.Writer, id uint16, filters []string) error {
	s := v4.NewControlPacket(v4.Unsubscribe).(*v4.UnsubscribePacket)
	s.MessageID, s.Topics = id, filters
	return s.Write(w)
}

func (mqtt4) acknowledge(w io.Writer, id uint16) error {
	a := v4.NewControlPacket(v4.Puback).(*v4.PubackPacket)
	a.MessageID = id
	return a.Write(w)
}

func (mqtt4) disconnect(w io.Writer) error { return v4.NewControlPacket(v4.Disconnect).Write(w) }

func (mqtt4) next(r io.Reader) (event, error) {
	p, err := v4.ReadPacket(r)
	if err != nil {
		return event{}, err
	}
	switch c := p.(type) {
	case *v4.ConnackPacket:
		e := event{connack: true}
		if c.ReturnCode != v4.Accepted {
			e.refusal = v4.ConnackReturnCodes[c.ReturnCode]
		}
		return e, nil
	case *v4.SubackPacket:
		return event{ack: append([]byte{}, c.ReturnCodes...)}, nil
	case *v4.UnsubackPacket:
		return event{ack: []byte{}}, nil
	case *v4.PublishPacket:
		e := event{puback: c.MessageID}
		if c.Retain {
			e.publish = &retained{topic: c.TopicName, payload: c.Payload}
		}
		return e, nil
	}
	return event{}, nil
}
