package loadgen

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"time"
)

// A payload is a JSON object. It begins with a label in hexadecimal, and continues with records that are about as
// compressible as real ones:
//
//	{"id":"0003…","data":[{"device":"pump-4711","time":1767225600123,"value":21.53,"status":"ok","trace":"9f3c…"},…]}
const (
	labelPrefix = `{"id":"`
	labelBytes  = 2 + 8 + 8
	bodyOffset  = len(labelPrefix) + 2*labelBytes

	// MinPayload is the size of the smallest payload.
	MinPayload = 64
)

// label identifies a message.
type label struct {
	publisher int
	seq       int64         // begins at 0 for each publisher
	sentAt    time.Duration // since the start of the flow
}

// payloads has the parts of payloads that follow the label. They are prepared, because formatting a message would cost more than
// a broker spends on it. There are so many that a block which a broker compresses rarely contains the same one twice.
type payloads [][]byte

func newPayloads(size int) payloads {
	random := rand.New(rand.NewPCG(1, 2))
	bodies := make(payloads, min(max(4<<20/size, 4), 4096))
	for i := range bodies {
		bodies[i] = generateBody(random, size-bodyOffset)
	}
	return bodies
}

func generateBody(random *rand.Rand, size int) []byte {
	const end = "}]}"
	b := []byte(`","data":[{`)
	for i := 0; ; i++ {
		longer := appendField(b, random, i)
		if len(longer)+len(end) > size {
			return fmt.Appendf(b, "%*s", size-len(b), end)
		}
		b = longer
	}
}

// appendField appends the field with index i of a list of records.
func appendField(b []byte, random *rand.Rand, i int) []byte {
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	switch i % 5 {
	case 0:
		if i > 0 {
			b = append(b, "},{"...)
		}
		return fmt.Appendf(b, `"device":"%s-%d"`, pick("pump", "meter", "valve", "gateway"), random.IntN(10_000))
	case 1:
		return fmt.Appendf(b, `,"time":%d`, 1_767_225_600_000+random.Int64N(3_600_000))
	case 2:
		return fmt.Appendf(b, `,"value":%.2f`, 100*random.Float64())
	case 3:
		return fmt.Appendf(b, `,"status":%q`, pick("ok", "ok", "idle", "warning"))
	default:
		return fmt.Appendf(b, `,"trace":"%016x"`, random.Uint64())
	}
}

func (p payloads) selectBody(s label) []byte {
	const stride = 409 // keeps publishers that advance together apart
	return p[(uint64(s.seq)+stride*uint64(s.publisher))%uint64(len(p))]
}

func (p payloads) appendPayload(b []byte, s label) []byte {
	var raw [labelBytes]byte
	binary.BigEndian.PutUint16(raw[0:], uint16(s.publisher))
	binary.BigEndian.PutUint64(raw[2:], uint64(s.seq))
	binary.BigEndian.PutUint64(raw[10:], uint64(s.sentAt))
	return append(hex.AppendEncode(append(b, labelPrefix...), raw[:]), p.selectBody(s)...)
}

// parsePayload returns the label of a payload, and whether the rest is the body that belongs to it.
func (p payloads) parsePayload(b []byte) (s label, isIntact bool) {
	if len(b) < bodyOffset || string(b[:len(labelPrefix)]) != labelPrefix {
		return s, false
	}
	var raw [labelBytes]byte
	_, err := hex.Decode(raw[:], b[len(labelPrefix):bodyOffset])
	s.publisher = int(binary.BigEndian.Uint16(raw[0:]))
	s.seq = int64(binary.BigEndian.Uint64(raw[2:]))
	s.sentAt = time.Duration(binary.BigEndian.Uint64(raw[10:]))
	return s, err == nil && s.seq >= 0 && bytes.Equal(b[bodyOffset:], p.selectBody(s))
}
