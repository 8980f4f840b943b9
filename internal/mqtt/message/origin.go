package message

import (
	"encoding/binary"
	"net/netip"
)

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
