package cli

import (
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// connectScriptClient connects an MQTT 5 client to the node with this number, until the script ends.
// Its session is durable, unless its id begins with "clean".
func connectScriptClient(ts *testscript.TestScript, node, id string) *mqtttest.Conn {
	ts.Check(ts.Exec("mqadmin", "listener", "show", "--socket", ts.Getenv("SOCKET"+node), "--jq", `.listeners[] | select(.type == "mqtt").port`))
	conn, err := net.DialTimeout("tcp", "127.0.0.1:"+strings.TrimSpace(ts.ReadFile("stdout")), time.Minute)
	ts.Check(err)
	ts.Defer(func() { conn.Close() })
	c := &mqtttest.Conn{Conn: conn, Timeout: time.Minute}
	connect := &packet.Connect{Version: 5, ClientID: id, CleanStart: true}
	if !strings.HasPrefix(id, "clean") {
		connect.SessionExpiry, connect.HasSessionExpiry = 3600, true
	}
	_, err = c.Connect(connect)
	ts.Check(err)
	return c
}

// startWorker is the script command "worker NODE ID FILTER QOS hang|accept|reject|explain|fail". Only QoS 1 jobs can be accepted or rejected.
// With explain, the worker asks for a dead letter, and gives a reason with control characters. With fail, it asks for a retry.
func startWorker(ts *testscript.TestScript, _ bool, args []string) {
	qos, err := strconv.Atoi(args[3])
	ts.Check(err)
	c := connectScriptClient(ts, args[0], args[1])
	ts.Check(c.Subscribe(args[2], byte(qos)))
	c.Timeout = 0 // a worker waits for jobs as long as the script runs
	ts.Check(c.SetReadDeadline(time.Time{}))
	reason, isAnswered := map[string]packet.Reason{"accept": 0, "reject": 0x83, "explain": 0, "fail": 0}[args[4]]
	go func() { // ends with the connection
		for p, err := c.Receive(); err == nil; p, err = c.Receive() {
			if job, ok := p.(*packet.Publish); ok && isAnswered {
				if args[4] == "explain" {
					_ = c.Send(&packet.Publish{Topic: "$job/dead/" + strconv.Itoa(int(job.PacketID)), Payload: []byte("red\x1b[31m\r\nline")})
				}
				if args[4] == "fail" {
					_ = c.Send(&packet.Publish{Topic: "$job/retry/" + strconv.Itoa(int(job.PacketID)), Payload: []byte("the database is down")})
				}
				_ = c.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID, Reason: reason}) // the next read fails too
			}
		}
	}()
}

// publishRequest is the script command "request TOPIC EXPIRY", which publishes a job with MQTT 5 properties.
func publishRequest(ts *testscript.TestScript, _ bool, args []string) {
	expiry, err := strconv.Atoi(args[1])
	ts.Check(err)
	c := connectScriptClient(ts, "1", "requester")
	_, err = mqtttest.Ask[*packet.Ack](c, &packet.Publish{
		QoS: 1, PacketID: 1, Topic: args[0], Payload: []byte("request"), Expiry: uint32(expiry), HasExpiry: true,
		Properties: &message.Properties{
			ContentType: "text/plain", ResponseTopic: "answers", HasCorrelation: true, CorrelationData: []byte("c-17"),
			User: []message.UserProperty{{Name: "tenant", Value: "ann"}},
		},
	})
	ts.Check(err)
}
