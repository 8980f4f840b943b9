package workers

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TestSystemGuideProducerKeepsItsPubrel interrupts the producer of the guide as a crash does: after its PUBREL, and again at its first
// attempt to reconnect. A script plays the broker, because a real crash rarely hits that moment.
func TestSystemGuideProducerKeepsItsPubrel(t *testing.T) {
	t.Parallel()
	runtimes := findRuntimes(t)
	runtimes.skipIfMissing(t, python)
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer listener.Close()
	must(t, listener.SetDeadline(time.Now().Add(patience)))
	file := filepath.Join(t.TempDir(), "producer.py")
	must(t, os.WriteFile(file, []byte(readGuide(t).producer), 0o600))
	host, port, _ := net.SplitHostPort(listener.Addr().String())
	producer := startProcess(t, exec.Command(runtimes.python, file, host, port, "1"))

	c := acceptScripted(t, listener)
	c.send(&packet.Connack{})
	job := expectPacket[*packet.Publish](c)
	c.send(&packet.Ack{Kind: packet.TypePubrec, PacketID: job.PacketID})
	expectPacket[*packet.Ack](c)
	c.Close()

	acceptScripted(t, listener).Close()

	c = acceptScripted(t, listener)
	c.send(&packet.Connack{SessionPresent: true})
	if pubrel := expectPacket[*packet.Ack](c); pubrel.Kind != packet.TypePubrel || pubrel.PacketID != job.PacketID {
		t.Fatalf("got %+v, want the PUBREL of %d", pubrel, job.PacketID)
	}
	c.send(&packet.Ack{Kind: packet.TypePubcomp, PacketID: job.PacketID})
	producer.awaitExit()
}

// scriptedConn is the broker's side of an MQTT 3.1.1 connection.
type scriptedConn struct {
	net.Conn
	t       *testing.T
	decoder packet.Decoder
	input   []byte
}

// acceptScripted returns the next connection when its CONNECT has arrived.
func acceptScripted(t *testing.T, listener net.Listener) *scriptedConn {
	t.Helper()
	conn, err := listener.Accept()
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	c := &scriptedConn{Conn: conn, t: t}
	expectPacket[*packet.Connect](c)
	return c
}

func (c *scriptedConn) send(p packet.Packet) {
	c.t.Helper()
	_, err := c.Write(packet.Append(nil, packet.V311, p))
	must(c.t, err)
}

func expectPacket[T packet.Packet](c *scriptedConn) T {
	c.t.Helper()
	for buffer := make([]byte, 1024); ; {
		p, n, err := c.decoder.Decode(c.input)
		must(c.t, err)
		if p != nil {
			c.input = c.input[n:]
			expected, ok := p.(T)
			if !ok {
				c.t.Fatalf("got %T %+v, want %T", p, p, expected)
			}
			return expected
		}
		n, err = c.Read(buffer)
		must(c.t, err)
		c.input = append(c.input, buffer[:n]...)
	}
}
