package vernemqtest

import (
	"fmt"
	"net/url"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// firstPubrel is above the packet identifiers of the messages.
const firstPubrel = 30_000

// resumeSession sends the queue of a durable session. It returns nil if there is none.
func (v *VerneMQ) resumeSession(p *packet.Connect, node int, send func(packet.Packet)) *Session {
	v.Lock()
	defer v.Unlock()
	i := slices.IndexFunc(v.Sessions, func(s Session) bool { return s.ClientID == p.ClientID })
	if i < 0 {
		v.probes[p.ClientID] = node
		return nil
	}
	s := &v.Sessions[i]
	s.Waiting, s.Expired = s.Waiting-s.Expired, 0
	if s.Node != node {
		s.discardQueue()
	}
	for n := range s.Pubrels {
		send(&packet.Ack{Kind: packet.TypePubrel, PacketID: uint16(firstPubrel + n)})
	}
	for n := range min(s.Messages, window) {
		send(&packet.Publish{Topic: "jobs", Payload: []byte("job"), QoS: 1, PacketID: uint16(1 + n)})
	}
	return s
}

// window is the number of messages that one connection gets.
const window = 20

func (s *Session) discardQueue() { s.Waiting, s.Messages, s.Pubrels = 0, 0, 0 }

func (v *VerneMQ) handleAck(s *Session, p *packet.Ack) {
	v.Lock()
	defer v.Unlock()
	switch {
	case s == nil || s.Waiting == 0:
	case p.Kind == packet.TypePuback:
		s.Waiting, s.Messages = s.Waiting-1, s.Messages-1
	case v.Is13:
		s.discardQueue()
	default:
		s.Waiting, s.Pubrels = s.Waiting-1, s.Pubrels-1
	}
}

// findProbe returns the row of a clean session for which a request asks by its ID.
func (v *VerneMQ) findProbe(flags url.Values) []map[string]any {
	node, isKnown := v.probes[flags.Get("--client_id")]
	if !isKnown {
		return nil
	}
	return []map[string]any{{"node": fmt.Sprint("node", node), "mountpoint": "", "is_online": true}}
}
