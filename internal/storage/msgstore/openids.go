package msgstore

import "encoding/binary"

// trackAfter is the number of inbound records after which it pays to read those that a queue has.
const trackAfter = 256

// openIDs has the packet identifiers of a busy publisher's inbound records. A record that is known to be new leaves no
// tombstone in Pebble when PUBREL deletes it.
type openIDs struct {
	queue uint64
	puts  int
	known map[uint16]struct{} // nil until they have been read
}

// addOpenID reports whether the queue is known to have had no record for the identifier.
func (in *instance) addOpenID(h *cachedHeader, id uint16) (isNew bool, err error) {
	o := &h.openIDs
	if o.queue != h.queue {
		*o = openIDs{queue: h.queue}
	}
	if o.known == nil {
		if o.puts++; o.puts < trackAfter {
			return false, nil
		}
		o.known = map[uint16]struct{}{}
		prefix := appendQueueRange(nil, keyInbound, h.queue)
		err = each(in.records, prefix, after(prefix), func(key, _ []byte) (bool, error) {
			o.known[binary.BigEndian.Uint16(key[len(prefix):])] = struct{}{}
			return true, nil
		})
	}
	_, exists := o.known[id]
	o.known[id] = struct{}{}
	return !exists, err
}
