package cli

import (
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// scriptClient is an MQTT 5 client of a script. Its connection ends with the script.
type scriptClient struct {
	conn    net.Conn
	decoder packet.Decoder
	buffer  []byte
}

// connectScriptClient connects a client to the node with this number. Its session is durable, unless its id begins with "clean".
func connectScriptClient(ts *testscript.TestScript, node, id string) *scriptClient {
	ts.Check(ts.Exec("mqadmin", "listener", "show", "--socket", ts.Getenv("SOCKET"+node), "--jq", `.listeners[] | select(.type == "mqtt").port`))
	conn, err := net.DialTimeout("tcp", "127.0.0.1:"+strings.TrimSpace(ts.ReadFile("stdout")), time.Minute)
	ts.Check(err)
	ts.Defer(func() { conn.Close() })
	c := &scriptClient{conn: conn, decoder: packet.Decoder{Client: true, Version: 5}}
	connect := &packet.Connect{Version: 5, ClientID: id, CleanStart: true}
	if !strings.HasPrefix(id, "clean") {
		connect.SessionExpiry, connect.HasSessionExpiry = 3600, true
	}
	ts.Check(c.write(connect))
	c.expectAnswer(ts)
	return c
}

func (c *scriptClient) write(p packet.Packet) error {
	_, err := c.conn.Write(packet.Append(nil, 5, p))
	return err
}

// read returns nil when the connection has ended.
func (c *scriptClient) read() packet.Packet {
	part := make([]byte, 4096)
	for {
		p, n, err := c.decoder.Decode(c.buffer)
		if p != nil || err != nil {
			c.buffer = c.buffer[n:]
			return p
		}
		if n, err = c.conn.Read(part); err != nil {
			return nil
		}
		c.buffer = append(c.buffer, part[:n]...)
	}
}

func (c *scriptClient) expectAnswer(ts *testscript.TestScript) {
	c.conn.SetReadDeadline(time.Now().Add(time.Minute))
	if c.read() == nil {
		ts.Fatalf("the broker did not answer")
	}
	c.conn.SetReadDeadline(time.Time{})
}

// startWorker is the script command "worker NODE ID FILTER QOS hang|accept|reject". Only QoS 1 jobs can be accepted or rejected.
func startWorker(ts *testscript.TestScript, _ bool, args []string) {
	qos, err := strconv.Atoi(args[3])
	ts.Check(err)
	c := connectScriptClient(ts, args[0], args[1])
	ts.Check(c.write(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: args[2], QoS: byte(qos)}}}))
	c.expectAnswer(ts)
	reason, isAnswered := map[string]packet.Reason{"accept": 0, "reject": 0x83}[args[4]]
	go func() { // ends with the connection
		for p := c.read(); p != nil; p = c.read() {
			if job, ok := p.(*packet.Publish); ok && isAnswered {
				_ = c.write(&packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID, Reason: reason}) // the next read fails too
			}
		}
	}()
}

// publishRequest is the script command "request TOPIC EXPIRY", which publishes a job with MQTT 5 properties.
func publishRequest(ts *testscript.TestScript, _ bool, args []string) {
	expiry, err := strconv.Atoi(args[1])
	ts.Check(err)
	c := connectScriptClient(ts, "1", "requester")
	ts.Check(c.write(&packet.Publish{
		QoS: 1, PacketID: 1, Topic: args[0], Payload: []byte("request"), Expiry: uint32(expiry), HasExpiry: true,
		Properties: &message.Properties{
			ContentType: "text/plain", ResponseTopic: "answers", HasCorrelation: true, CorrelationData: []byte("c-17"),
			User: []message.UserProperty{{Name: "tenant", Value: "ann"}},
		},
	}))
	c.expectAnswer(ts)
}
