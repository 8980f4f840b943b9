package bridge

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// repeatTime is how long a remote broker has to repeat its next unfinished packet after CONNACK.
const repeatTime = 3 * time.Second

// unreleased finds packet identifiers that this broker still holds for QoS 2 messages of a remote session that
// has ended. A new message with such an identifier would be taken for a repetition, and be lost.
//
// Session Present does not suffice: MQTT 3.1 lacks it, a CONNACK may be lost, and a broker may restart with an older
// copy of its data. But a session that goes on repeats PUBLISH or PUBREL for each identifier at once [MQTT-4.4.0-1].
type unreleased struct {
	local      *end
	unrepeated map[uint16]bool // the remote broker has not used them on this connection yet
	releasing  map[uint16]bool // released by the bridge; PUBCOMP is not for the remote broker
	until      time.Time       // when the unrepeated ones are released
}

func newUnreleased(local *end, ids []uint16, now time.Time) unreleased {
	u := unreleased{local: local, unrepeated: map[uint16]bool{}, releasing: map[uint16]bool{}, until: now.Add(repeatTime)}
	for _, id := range ids {
		u.unrepeated[id] = true
	}
	return u
}

// isEmpty reports whether no identifier is left, so that new messages may be asked for.
func (u *unreleased) isEmpty() bool { return len(u.unrepeated)+len(u.releasing) == 0 }

// onUsed records that the remote broker has sent a packet with the identifier.
func (u *unreleased) onUsed(id uint16, isRepetition bool, now time.Time) {
	if !u.unrepeated[id] {
		return
	}
	delete(u.unrepeated, id)
	if isRepetition {
		u.until = now.Add(repeatTime)
		return
	}
	u.releasing[id] = true
	u.local.acknowledge(packet.TypePubrel, id, packet.Success)
}

// releaseAll releases the identifiers that were not repeated.
func (u *unreleased) releaseAll(now time.Time) {
	for id := range u.unrepeated {
		u.onUsed(id, false, now)
	}
}

// takeAnswer reports whether p answers a PUBREL of the bridge itself.
func (u *unreleased) takeAnswer(p *packet.Ack) bool {
	if p.Kind != packet.TypePubcomp || !u.releasing[p.PacketID] {
		return false
	}
	delete(u.releasing, p.PacketID)
	return true
}
