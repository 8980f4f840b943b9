package broker

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// BearSSL, the TLS library of the ESP8266, ends a connection at the first record that exceeds its buffer.
func TestSystemSmallTLSDevice(t *testing.T) {
	if exec.Command("gcc", "-E", "-include", "bearssl.h", "-").Run() != nil {
		t.Skip("needs a C compiler and BearSSL (Debian packages gcc, libc6-dev and libbearssl-dev)")
	}
	program := filepath.Join(t.TempDir(), "device")
	if out, err := exec.Command("gcc", "-o", program, "testdata/bearssl_device.c", "-lbearssl").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cert, key := certtest.SelfSigned("broker").Files(t)
	b := serveBroker(t, append(openACL(t),
		"listener.ssl.default = 127.0.0.1:0", "listener.ssl.certfile = "+cert, "listener.ssl.keyfile = "+key)...)
	publisher := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
	publisher.connect(4, "publisher", "", "")
	missing := map[string][]byte{}
	for i := range 1000 { // some messages are larger than a record
		p := &packet.Publish{Topic: fmt.Sprint("state/", i), Payload: bytes.Repeat([]byte{byte(i)}, i+1), Retain: true, QoS: 1, PacketID: uint16(i + 1)}
		missing[p.Topic] = p.Payload
		publisher.write(p)
	}
	for range missing {
		publisher.read()
	}

	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	input, _ := pair.Leaf.PublicKey.(*ecdsa.PublicKey).Bytes()
	input = packet.Append(input, 4, &packet.Connect{Version: 4, ClientID: "device", CleanStart: true})
	input = packet.Append(input, 4, &packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "state/#"}}})
	socket, err := dialClient(t, "tcp", addressOf(t, b, "listener.ssl.default")).nc.Conn.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	received, output := net.Pipe()
	cmd := exec.CommandContext(t.Context(), program)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = bytes.NewReader(input), output, t.Output(), []*os.File{socket}
	ended := make(chan error, 1)
	go func() {
		defer output.Close()
		ended <- cmd.Run()
	}()
	t.Cleanup(func() { <-ended })
	device := newClient(t, received)
	for device.nc.Version = 4; len(missing) > 0; {
		switch p := device.read().(type) {
		case nil:
			t.Fatalf("the connection ended, and %d messages are missing", len(missing))
		case *packet.Publish:
			if !bytes.Equal(p.Payload, missing[p.Topic]) {
				t.Fatalf("%s is damaged or repeated", p.Topic)
			}
			delete(missing, p.Topic)
		}
	}
}
