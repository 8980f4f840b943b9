package listener

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"pgregory.net/rapid"
)

// clientFrame returns a masked frame. first has the final bit and the opcode.
func clientFrame(first byte, payload string) []byte {
	b := appendHeader(nil, 0, len(payload))
	b[0], b[1] = first, b[1]|maskBit
	mask := []byte{0x12, 0x34, 0x56, 0x78}
	b = append(b, mask...)
	for i := range len(payload) {
		b = append(b, payload[i]^mask[i%maskSize])
	}
	return b
}

func closeFrame(status uint16) []byte {
	return clientFrame(0x88, string(binary.BigEndian.AppendUint16(nil, status)))
}

type decoded struct {
	payload, pings string
	status         websocket.StatusCode
}

// decodeInPieces passes a stream to a decoder, in pieces of the sizes that nextSize returns.
func decodeInPieces(stream []byte, maxMessage int64, nextSize func() int) (got decoded) {
	d := frameDecoder{maxMessage: maxMessage}
	for len(stream) > 0 {
		piece := bytes.Clone(stream[:min(nextSize(), len(stream))])
		stream = stream[len(piece):]
		n := d.decode(piece, func(ping []byte) { got.pings += string(ping) + ";" })
		got.payload += string(piece[:n])
	}
	if d.end != nil {
		got.status = d.end.status
	}
	return got
}

func TestFramesThatEndAWebSocket(t *testing.T) {
	const invalid = websocket.StatusProtocolError
	for name, c := range map[string]struct {
		frames []byte
		want   websocket.StatusCode
	}{
		"not masked":            {[]byte{0x82, 1, 'x'}, invalid},
		"compressed":            {clientFrame(0xC2, "x"), invalid},
		"unknown data":          {clientFrame(0x83, "x"), invalid},
		"unknown control":       {clientFrame(0x8B, ""), invalid},
		"lone continuation":     {clientFrame(0x80, "x"), invalid},
		"message in a message":  {slices.Concat(clientFrame(0x02, ""), clientFrame(0x82, "x")), invalid},
		"fragmented ping":       {clientFrame(0x09, ""), invalid},
		"long ping":             {clientFrame(0x89, strings.Repeat("x", 126)), invalid},
		"negative length":       {[]byte{0x82, 0xFF, 0x80, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0}, invalid},
		"half a status":         {clientFrame(0x88, "x"), invalid},
		"local status":          {closeFrame(1006), invalid},
		"text":                  {clientFrame(0x81, "x"), websocket.StatusUnsupportedData},
		"large frame":           {clientFrame(0x82, strings.Repeat("x", 201)), websocket.StatusMessageTooBig},
		"close without status":  {clientFrame(0x88, ""), websocket.StatusNoStatusRcvd},
		"close":                 {closeFrame(1001), websocket.StatusGoingAway},
		"close of a web client": {closeFrame(4000), 4000},
	} {
		stream := slices.Concat(clientFrame(0x82, "before"), c.frames, clientFrame(0x82, "after"))
		for _, size := range []int{1, len(stream)} {
			if got := decodeInPieces(stream, 200, func() int { return size }); got != (decoded{payload: "before", status: c.want}) {
				t.Errorf("%s, in pieces of %d bytes: %+v", name, size, got)
			}
		}
	}
}

func TestMessageLimitCoversAllFrames(t *testing.T) {
	stream := slices.Concat(clientFrame(0x02, "ab"), clientFrame(0x80, "c"), clientFrame(0x02, "de"), clientFrame(0x80, "fg"))
	if got := decodeInPieces(stream, 3, func() int { return 5 }); got != (decoded{payload: "abcde", status: websocket.StatusMessageTooBig}) {
		t.Errorf("%+v", got)
	}
}

func TestFramesArriveInPiecesOfAnySize(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var stream []byte
		var want decoded
		op := opBinary
		for i, size := range rapid.SliceOfN(rapid.SampledFrom([]int{0, 1, 7, 9, 125, 126, 1 << 16}), 1, 6).Draw(t, "sizes") {
			payload := strings.Repeat("0123456789abc"[i:], size)[:size]
			if rapid.Bool().Draw(t, "is final") {
				stream, op = append(stream, clientFrame(finalBit|byte(op), payload)...), opBinary
			} else {
				stream, op = append(stream, clientFrame(byte(op), payload)...), opContinuation
			}
			want.payload += payload
			if size <= maxShortLength && rapid.Bool().Draw(t, "has control frames") {
				stream = slices.Concat(stream, clientFrame(0x89, payload), clientFrame(0x8A, payload))
				want.pings += payload + ";"
			}
		}
		sizes := rapid.SampledFrom([]int{1, 2, 3, 13, 4097, 1 << 17})
		if got := decodeInPieces(stream, 0, func() int { return sizes.Draw(t, "piece") }); got != want {
			t.Fatalf("got %.200v, want %.200v", got, want)
		}
	})
}

func FuzzWebSocketFrames(f *testing.F) {
	f.Add(slices.Concat(clientFrame(0x02, "a"), clientFrame(0x89, "b"), clientFrame(0x80, "c"), closeFrame(1000)), uint8(3))
	f.Fuzz(func(t *testing.T, stream []byte, size uint8) {
		whole := decodeInPieces(stream, 1000, func() int { return len(stream) })
		if inPieces := decodeInPieces(stream, 1000, func() int { return 1 + int(size) }); inPieces != whole {
			t.Errorf("%+v in pieces, but %+v at once", inPieces, whole)
		}
	})
}

func TestWebSocketCarriesLargeMessagesAndPings(t *testing.T) {
	_, addr := start(t, Options{Serve: newEcho().serve}, Config{Key: Key{WS, "w"}})
	ws, _, err := websocket.Dial(t.Context(), "ws://"+addr+"/mqtt", &websocket.DialOptions{Subprotocols: []string{"mqtt"}})
	if err != nil {
		t.Fatal(err)
	}
	defer ws.CloseNow()
	c, want := websocket.NetConn(t.Context(), ws, websocket.MessageBinary), bytes.Repeat([]byte("0123456789"), 30_000)
	sent := make(chan error, 1)
	go func() {
		_, err := c.Write(want[:100_000])
		err = errors.Join(err, ws.Ping(t.Context()))
		_, restErr := c.Write(want[100_000:])
		sent <- errors.Join(err, restErr)
	}()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); errors.Join(err, <-sent) != nil || !bytes.Equal(got, want) {
		t.Fatalf("the echo differs: %v", err)
	}
	if err := ws.Close(websocket.StatusNormalClosure, ""); err != nil {
		t.Errorf("the close handshake: %v", err)
	}
}

func TestFrameMayFollowTheHandshakeAtOnce(t *testing.T) {
	_, addr := start(t, Options{Serve: newEcho().serve}, Config{Key: Key{WS, "w"}})
	c := dial(t, "tcp", addr)
	c.Write(slices.Concat([]byte("GET /mqtt HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"+
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"), clientFrame(0x82, "early"), closeFrame(1000)))
	if got, err := io.ReadAll(c); err != nil || !bytes.HasSuffix(got, []byte("\r\n\r\n\x82\x05early\x88\x02\x03\xe8")) {
		t.Errorf("%q, %v", got, err)
	}
}
