package clustertest_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

var migratedRetained = flag.Int64("migrated", 500, "retained messages of TestSystemCutOverFromMosquitto")

// cutOver is a mosquitto with its default limits, and the pair that replaces it.
type cutOver struct {
	old       string
	publisher *client // of mosquitto
	nodes     []*clustertest.Node
}

func TestSystemCutOverFromMosquitto(t *testing.T) {
	t.Parallel()
	c := &cutOver{}
	c.old, _ = startMosquittoWith(t, "sys_interval 1\nset_tcp_nodelay true\n")
	c.nodes = startCluster(t, 2, clustertest.PairSettings()...)
	runAdminLine(t, c.nodes[0], "node safe-to-stop --wait")
	c.publisher = connect(t, who{Addr: c.old, ID: "publisher", Version: 5})
	t.Run("retained messages and 100 queues", c.moveFleet)
	t.Run("a kill before each acknowledgement", c.killEverywhere)
	t.Run("exchanges that the client has left open", c.continueExchanges)
	t.Run("a second import", c.supersedeImport)
	t.Run("an unknown client", c.refuseUnknown)
	t.Run("jobs beyond the limit, and a crash", c.moveJobs)
}

func (c *cutOver) moveFleet(t *testing.T) {
	const queues = 100
	retained := *migratedRetained
	for i := range retained {
		c.publisher.publish(t, fmt.Sprint("state/", i), "on", 1, true)
	}
	var rows []string
	for i := range queues {
		rows = append(rows, c.fillQueue(t, fmt.Sprint("device-", i), "fleet", byte(1+i%2)))
	}
	want := payloads("m", 20)
	for _, payload := range want {
		c.publisher.publish(t, "fleet", payload, 2, false)
	}
	flags := writeClients(t, rows...)
	c.killMigrate(t, 1500, append(flags, "--only=sessions"))
	if got := runAdminLine(t, c.nodes[1], "migrate "+c.old, flags...); !strings.Contains(got, fmt.Sprintf("retained messages,%d,0,0,0,0", retained)) {
		t.Error(got)
	}
	if counters, err := c.nodes[1].Counters(t.Context()); counters["retain_messages"] != retained {
		t.Errorf("%d retained messages: %v", counters["retain_messages"], err)
	}
	connect(t, who{Addr: c.nodes[0].MQTT, ID: "publisher", Version: 5}).publish(t, "fleet", "end", 2, false)
	for i := range queues {
		got := c.fetchUntilEnd(t, fmt.Sprint("device-", i))
		if i%2 == 0 { // QoS 1 may repeat
			got = dropRepeats(got)
		}
		if !slices.Equal(got, want) {
			t.Errorf("device-%d got %q", i, got)
		}
	}
}

// killEverywhere uses equal payloads, so that only the packet identifiers tell the messages apart.
func (c *cutOver) killEverywhere(t *testing.T) {
	want := []string{"same", "same", "same"}
	publisher := connect(t, who{Addr: c.nodes[0].MQTT, ID: "publisher", Version: 5})
	for passed := range 2 * len(want) {
		id := fmt.Sprint("killed-", passed)
		flags := append(writeClients(t, c.fillQueue(t, id, id, 2, want...)), "--only=sessions")
		c.killMigrate(t, passed, flags)
		runAdminLine(t, c.nodes[1], "migrate "+c.old, flags...)
		publisher.publish(t, id, "end", 2, false)
		if got := c.fetchUntilEnd(t, id); !slices.Equal(got, want) {
			t.Errorf("after %d acknowledgements: got %q", passed, got)
		}
	}
}

func (c *cutOver) continueExchanges(t *testing.T) {
	row := c.fillQueue(t, "busy", "busy", 2, "received", "sent")
	resume := func(address string, packets int) (*mqtttest.Conn, []string) {
		conn, _, err := mqtttest.Join(t.Context(), address, &packet.Connect{Version: packet.V311, ClientID: "busy"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.Timeout = patience
		var got []string
		for range packets {
			switch p, err := conn.Receive(); p := p.(type) {
			case *packet.Publish:
				got = append(got, fmt.Sprintf("%s %d", p.Payload, p.PacketID))
			case *packet.Ack:
				got = append(got, fmt.Sprintf("%s %d", p.Kind, p.PacketID))
			default:
				t.Fatalf("after %q: %v, %v", got, p, err)
			}
		}
		return conn, got
	}
	conn, _ := resume(c.old, 2)
	if _, err := mqtttest.Ask[*packet.Ack](conn, &packet.Ack{Kind: packet.TypePubrec, PacketID: 1}); err != nil {
		t.Fatal(err)
	}
	conn.Close()
	flags := append(writeClients(t, row), "--only=sessions")
	c.killMigrate(t, 0, flags)
	runAdminLine(t, c.nodes[0], "migrate "+c.old, flags...)
	if _, got := resume(c.nodes[1].MQTT, 2); !slices.Equal(slices.Sorted(slices.Values(got)), []string{"PUBREL 1", "sent 2"}) {
		t.Errorf("got %q", got)
	}
	if r := c.nodes[0].Admin(t.Context(), append([]string{"migrate", c.old}, flags...)...); r.Code != 3 || !strings.Contains(r.Stderr, "already connected") {
		t.Errorf("%+v", r)
	}
}

func (c *cutOver) supersedeImport(t *testing.T) {
	conn, err := c.nodes[0].DialAdmin()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := pb.NewSessionServiceClient(conn).ImportSession(t.Context(), &pb.ImportSessionRequest{ClientId: "twice"}); err != nil {
		t.Fatal(err)
	}
	send := func(stream pb.QueueService_ImportQueueClient, req *pb.ImportQueueRequest, want codes.Code) {
		t.Helper()
		stream.Send(req)
		if _, err := stream.Recv(); status.Code(err) != want {
			t.Errorf("%v: got %v, want %v", req, err, want)
		}
	}
	open := func(id string, want codes.Code) pb.QueueService_ImportQueueClient {
		t.Helper()
		stream, err := pb.NewQueueServiceClient(conn).ImportQueue(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		send(stream, &pb.ImportQueueRequest{ClientId: id}, want)
		return stream
	}
	open("unknown", codes.NotFound)
	for _, p := range []*pb.ImportedPacket{{Pubrel: true}, {PacketId: 1, Topic: "t"}, {PacketId: 1, Topic: "#", Qos: 1}} {
		send(open("twice", codes.OK), &pb.ImportQueueRequest{Packets: []*pb.ImportedPacket{p}}, codes.InvalidArgument)
	}
	publish := &pb.ImportQueueRequest{Packets: []*pb.ImportedPacket{{PacketId: 1, Topic: "t", Qos: 2}}}
	first, second := open("twice", codes.OK), open("twice", codes.OK)
	send(first, publish, codes.Aborted)
	send(second, publish, codes.OK)
	connect(t, who{Addr: c.nodes[1].MQTT, ID: "twice", Version: 5, Durable: true})
	send(second, publish, codes.Aborted)
}

func (c *cutOver) refuseUnknown(t *testing.T) {
	args := append([]string{"migrate", c.old, "--only=sessions"}, writeClients(t, "typo,t,1")...)
	if r := c.nodes[0].Admin(t.Context(), args...); r.Code != 3 || !strings.Contains(r.Stderr, "has no session") {
		t.Errorf("%+v", r)
	}
}

// moveJobs gives the jobs of one member to another. One job exceeds the size of an API request.
func (c *cutOver) moveJobs(t *testing.T) {
	runAdminLine(t, c.nodes[0], "set max_offline_messages=10 --all")
	want := append(payloads("job", 250), strings.Repeat("0123456789", 150_000))
	flags := append(writeClients(t, c.fillQueue(t, "former", "$share/g/jobs", 2)), "--only=sessions")
	for _, payload := range want {
		c.publisher.publish(t, "jobs", payload, 2, false)
	}
	c.killMigrate(t, 50, flags)
	c.nodes[0].Kill() // the owner of the first session
	start(t, c.nodes[0])
	runAdminLine(t, c.nodes[0], "node safe-to-stop --wait")
	await(t, func() error { // the session may still be moving
		if r := c.nodes[0].Admin(t.Context(), append([]string{"migrate", c.old}, flags...)...); r.Code != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	worker := connect(t, who{Addr: c.nodes[1].MQTT, ID: "next", Version: 5, Durable: true})
	worker.subscribe(t, "$share/g/jobs", 2)
	await(t, func() error {
		if g, err := c.nodes[0].Group(t.Context(), "g"); err != nil || g.GetWaiting()+g.GetInFlight() > 0 {
			return fmt.Errorf("%v: %w", g, err)
		}
		return nil
	})
	got := payloadsOf(worker.take(t, len(want)))
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("got %.10q", got)
	}
}

// fillQueue leaves an offline session in mosquitto, and returns its row for writeClients.
func (c *cutOver) fillQueue(t *testing.T, id, filter string, qos byte, payloads ...string) string {
	t.Helper()
	conn, _, err := mqtttest.Join(t.Context(), c.old, &packet.Connect{Version: packet.V311, ClientID: id})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.Subscribe(filter, qos); err != nil {
		t.Fatal(err)
	}
	conn.Send(&packet.Disconnect{})
	io.Copy(io.Discard, conn) // until mosquitto has closed the connection
	for _, payload := range payloads {
		c.publisher.publish(t, filter, payload, qos, false)
	}
	return fmt.Sprintf("%s,%s,%d", id, filter, qos)
}

// writeClients returns the flags that move the queues of some clients.
func writeClients(t *testing.T, rows ...string) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "clients.csv")
	if err := os.WriteFile(file, []byte("client_id,topic,qos\n"+strings.Join(rows, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--from=mosquitto", "--queues", "--format=csv", "--clients=" + file}
}

// killMigrate runs migrate through a proxy that passes some acknowledgements. At the next one, whose effect the cluster has
// stored, the command gets SIGKILL.
func (c *cutOver) killMigrate(t *testing.T, passed int, flags []string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	var acks atomic.Int64
	mayPass := func(p packet.Packet) bool {
		if _, isAck := p.(*packet.Ack); isAck && acks.Add(1) > int64(passed) {
			kill()
		}
		return ctx.Err() == nil
	}
	var proxy sync.WaitGroup
	proxy.Go(func() {
		for from, err := l.Accept(); err == nil; from, err = l.Accept() {
			proxy.Go(func() { c.forwardPackets(from, mayPass) })
		}
	})
	r := c.nodes[0].Admin(ctx, append([]string{"migrate", l.Addr().String()}, flags...)...)
	l.Close()
	proxy.Wait()
	if r.Code != -1 {
		t.Fatalf("migrate was not killed: %+v", r)
	}
}

func (c *cutOver) forwardPackets(from net.Conn, mayPass func(packet.Packet) bool) {
	defer from.Close()
	to, err := net.Dial("tcp", c.old)
	if err != nil {
		return
	}
	var answers sync.WaitGroup
	defer answers.Wait()
	defer to.Close()
	answers.Go(func() { io.Copy(from, to) })
	var decoder packet.Decoder
	var unread []byte
	for chunk := make([]byte, 4096); err == nil; {
		p, n, _ := decoder.Decode(unread)
		if p == nil {
			n, err = from.Read(chunk)
			unread = append(unread, chunk[:n]...)
			continue
		}
		if mayPass(p) {
			to.Write(unread[:n])
		}
		unread = unread[n:]
	}
}

// fetchUntilEnd resumes a session in the pair, and returns the payloads before "end".
func (c *cutOver) fetchUntilEnd(t *testing.T, id string) (got []string) {
	t.Helper()
	device := connect(t, who{Addr: c.nodes[1].MQTT, ID: id, Version: 5, Durable: true})
	defer device.close()
	for !slices.Contains(got, "end") {
		got = append(got, payloadsOf(device.take(t, 1))...)
	}
	return got[:len(got)-1]
}

func dropRepeats(payloads []string) (first []string) {
	for _, p := range payloads {
		if !slices.Contains(first, p) {
			first = append(first, p)
		}
	}
	return first
}
