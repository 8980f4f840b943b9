package peer

import (
	"encoding/binary"
	"fmt"
)

// The notes about jobs are short, and most of their bytes repeat earlier notes: names, ids, and the high bytes of times. A frame of
// typeCompressed therefore refers to the earlier frames of that type on its connection, by the method LZ77.
//
// Such a frame is a list of steps. A step has three bytes, big endian: a distance (12 bits), a number of literal bytes (6 bits), and the
// length of a match (6 bits). The literal bytes follow. The receiver appends them to its history, and then appends the match, which
// begins at that distance before the end of the history.

const (
	distanceBits, lengthBits = 12, 6
	stepBytes                = (distanceBits + 2*lengthBits) / 8
	historySize              = 1 << distanceBits
	// maxLength limits the literal bytes and the match of a step.
	maxLength = 1<<lengthBits - 1
	// minMatch is the shortest match that saves more than its step takes.
	minMatch = stepBytes + 1
	hashBits = 11
)

// boundCompressed returns the largest size that n bytes can have after compression.
func boundCompressed(n int) int { return n + (n/maxLength+1)*stepBytes }

// history is a ring with the latest uncompressed bytes of a connection. Both ends begin with zeros.
type history struct {
	ring [historySize]byte
	end  uint16 // may overflow, because historySize divides its range
}

func (h *history) add(c byte) {
	h.ring[h.end%historySize] = c
	h.end++
}

func (h *history) lookBack(distance int) byte { return h.ring[(h.end-uint16(distance))%historySize] }

// compressor belongs to the sending end of one connection.
type compressor struct {
	history
	// positions has the latest position in the history for each result of hashPrefix. An outdated one only misses a match.
	positions [1 << hashBits]uint16
}

// hashPrefix hashes the first minMatch bytes.
func hashPrefix(data []byte) uint32 {
	const goldenRatio = 0x9e3779b1
	return binary.LittleEndian.Uint32(data) * goldenRatio >> (32 - hashBits)
}

// appendSteps appends the compressed form of data.
func (c *compressor) appendSteps(b, data []byte) []byte {
	for len(data) > 0 {
		var literals, distance, length int
		for literals < min(len(data), maxLength) {
			distance, length = c.findMatch(data[literals:])
			if length > 0 {
				break
			}
			c.addFirst(data[literals:])
			literals++
		}
		for i := range length {
			c.addFirst(data[literals+i:])
		}
		step := distance<<(2*lengthBits) | literals<<lengthBits | length
		b = append(b, byte(step>>16), byte(step>>8), byte(step))
		b = append(b, data[:literals]...)
		data = data[literals+length:]
	}
	return b
}

// addFirst adds the first byte of data to the history, and records its position for later matches.
func (c *compressor) addFirst(data []byte) {
	if len(data) >= minMatch {
		c.positions[hashPrefix(data)] = c.end
	}
	c.add(data[0])
}

// findMatch looks for the beginning of data in the history. It returns zeros if it finds less than minMatch bytes.
func (c *compressor) findMatch(data []byte) (distance, length int) {
	if len(data) < minMatch {
		return 0, 0
	}
	distance = int((c.end - c.positions[hashPrefix(data)]) % historySize)
	for length < min(len(data), distance, maxLength) && c.lookBack(distance-length) == data[length] {
		length++
	}
	if length < minMatch {
		return 0, 0
	}
	return distance, length
}

// decompressor belongs to the receiving end of one connection.
type decompressor struct {
	history
	results []byte // since the last call of release
}

var errBadSteps = fmt.Errorf("a compressed message from another node is malformed or too large: %w", ErrProtocol)

// expand reverses appendSteps. The result has 1 to limit bytes, and is valid until release. After an error, the history differs from that
// of the sender, so the connection has to end.
func (d *decompressor) expand(steps []byte, limit int) ([]byte, error) {
	start := len(d.results)
	for len(steps) >= stepBytes {
		step := int(steps[0])<<16 | int(steps[1])<<8 | int(steps[2])
		distance, literals, length := step>>(2*lengthBits), step>>lengthBits&maxLength, step&maxLength
		steps = steps[stepBytes:]
		if literals > len(steps) || length > distance || len(d.results)-start+literals+length > limit {
			return nil, errBadSteps
		}
		for _, c := range steps[:literals] {
			d.emit(c)
		}
		for range length {
			d.emit(d.lookBack(distance))
		}
		steps = steps[literals:]
	}
	if len(steps) > 0 || len(d.results) == start {
		return nil, errBadSteps
	}
	return d.results[start:], nil
}

func (d *decompressor) emit(c byte) {
	d.add(c)
	d.results = append(d.results, c)
}

// release lets expand reuse the memory of its results.
func (d *decompressor) release() {
	d.results = d.results[:0]
	if cap(d.results) > maxKeptBuffer {
		d.results = nil
	}
}
