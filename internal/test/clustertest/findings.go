package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

const (
	// maxFindings limits the output of a fault that affects every message.
	maxFindings = 10
	// probeTime is the time after which a node that does not answer counts as not ready.
	probeTime = 10 * time.Second * Slowdown
)

// disturbances records when a test has given a node a reason to disconnect its clients.
type disturbances struct {
	mu      sync.Mutex
	ongoing int
	lastEnd time.Time
}

// Disturb declares that the node may end its connections, because the test cuts it off or tells it to. That applies to every
// connection that is open at some time before end is called. Kill, Stop and Resume call it themselves.
func (n *Node) Disturb() (end func()) {
	d := &n.disturbances
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ongoing++
	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.ongoing--
		d.lastEnd = time.Now()
	})
}

func (n *Node) wasDisturbedSince(since time.Time) bool {
	d := &n.disturbances
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ongoing > 0 || d.lastEnd.After(since)
}

// Report fails the test, unless that has ended. Any goroutine may call it.
func (in *Installation) Report(format string, args ...any) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.findings++
	if !in.hasEnded && in.findings <= maxFindings {
		in.t.Errorf("%s %s", time.Now().Format(time.StampMilli), fmt.Sprintf(format, args...))
	}
}

// CheckDisconnect is for a client that did nothing wrong, and has lost the connection that it began to open at the given time. The test
// fails unless the client has closed the connection itself, or the node was disturbed or is not ready. If no node has the address, it is
// that of a load balancer, and any node can be the reason.
func (in *Installation) CheckDisconnect(client, address string, since time.Time, cause error) {
	if errors.Is(cause, net.ErrClosed) || errors.Is(cause, os.ErrDeadlineExceeded) {
		return
	}
	nodes := in.Nodes()
	if i := slices.IndexFunc(nodes, func(n *Node) bool { return n.MQTT == address }); i >= 0 {
		nodes, address = nodes[i:i+1], nodes[i].Name
	}
	hasReason := func(n *Node) bool { return n.wasDisturbedSince(since) || !n.isReady(context.Background()) }
	if !slices.ContainsFunc(nodes, hasReason) {
		in.Report("%s has disconnected %s, although it is ready and the client did nothing wrong: %v", address, client, cause)
	}
}

func (n *Node) isReady(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	metrics, err := n.ReadMetrics(ctx, "node_ready")
	return err == nil && len(metrics) == 1 && metrics[0].GetValue() == 1
}

// checkDenials finds the denials that a client cannot see: those at QoS 0, and all that Paho for Python takes for a success. The counters
// end with the process, so those of a node that is killed are not checked.
func (in *Installation) checkDenials(n *Node) {
	if !n.Running() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	metrics, err := n.ReadMetrics(ctx, "mqtt_publish_auth_error", "mqtt_subscribe_auth_error", "mqtt_connack_sent")
	if err != nil {
		in.t.Logf("the denials of %s are unknown: %v", n.Name, err)
	}
	for _, m := range metrics {
		hasLabel := func(value string) bool {
			return slices.ContainsFunc(m.GetLabels(), func(l *pb.Label) bool { return l.GetValue() == value })
		}
		isConnack := m.GetName() == "mqtt_connack_sent"
		isDenial := !isConnack || hasLabel("not_authorized") || hasLabel("bad_username_or_password")
		if isDenial && m.GetValue() > 0 {
			in.Report("%s has denied clients a permission that they have: %s%v = %d", n.Name, m.GetName(), m.GetLabels(), m.GetValue())
		}
	}
}

// ReadMetrics returns the metrics with these names. It calls the API directly, because starting mqadmin would take longer than some
// states last.
func (n *Node) ReadMetrics(ctx context.Context, names ...string) ([]*pb.Metric, error) {
	conn, err := n.DialAdmin()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, showTimeout)
	defer cancel()
	shown, err := pb.NewMetricsServiceClient(conn).ShowMetrics(ctx, &pb.ShowMetricsRequest{Names: names})
	return shown.GetMetrics(), err
}
