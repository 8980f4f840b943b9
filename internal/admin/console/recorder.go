package console

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/gob"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
)

// saveInterval is how much of its own history the console's node can lose in a crash, unless another node has recorded it too.
// The other nodes report theirs again.
const saveInterval = 5 * time.Minute

// File is the place where a Recorder keeps its data across restarts.
type File interface {
	// Read returns fs.ErrNotExist if nothing was written yet.
	Read() ([]byte, error)
	Write(content []byte) error
}

// Recorder keeps the last 24 hours of the charts for every node. A node's own history covers one hour and ends with
// its process, so totals that were computed from those histories alone would change whenever a node stops.
type Recorder struct {
	// Peers is nil for a console without a cluster. Set it before Run.
	Peers Peers

	file    File
	log     *slog.Logger
	enable  sync.Once
	enabled chan struct{}
	// hasAsked has the nodes that were asked for this node's history. It belongs to the goroutine of Run.
	hasAsked map[string]bool

	mu     sync.Mutex // guards the rest
	latest time.Time  // of the last recording
	tracks map[string]*track
}

// NewRecorder returns a Recorder that does nothing until Enable is called.
func NewRecorder(file File, log *slog.Logger) *Recorder {
	return &Recorder{file: file, log: log, enabled: make(chan struct{}), hasAsked: map[string]bool{}, tracks: map[string]*track{}}
}

// Enable loads the saved data and lets Run begin. Call it before a console uses the Recorder.
func (c *Recorder) Enable() {
	c.enable.Do(func() {
		if err := c.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.log.Warn("cannot read the saved charts of the console; the charts start empty", "error", err)
		}
		close(c.enabled)
	})
}

// Run records the metrics of all nodes until ctx ends, whether or not a page is open. conn needs the viewer role.
func (c *Recorder) Run(ctx context.Context, conn grpc.ClientConnInterface) {
	select {
	case <-c.enabled:
	case <-ctx.Done():
		return
	}
	poll, save := time.NewTicker(chartStep), time.NewTicker(saveInterval)
	defer poll.Stop()
	defer save.Stop()
	isSaved := false
	for ctx.Err() == nil {
		select {
		case <-poll.C:
			// The first save notes when the recording began. After an early crash, read would otherwise hide what the other nodes still have.
			if c.poll(ctx, conn); isSaved {
				continue
			}
		case <-save.C:
		case <-ctx.Done():
		}
		isSaved = true
		if err := c.save(); err != nil {
			c.log.Warn("cannot save the charts of the console; a restart would lose their recent data", "error", err)
		}
	}
}

// poll records the nodes that respond. The next successful poll fills in the steps that a node has missed.
func (c *Recorder) poll(ctx context.Context, conn grpc.ClientConnInterface) {
	view, running, err := newInternalRequest(ctx, conn).showCluster()
	if err != nil {
		return
	}
	now := time.Now()
	histories := map[string]*pb.MetricHistory{}
	for _, a := range fanout.AskEach(ctx, running, func(ctx context.Context, _ string) (*pb.ShowMetricsResponse, error) {
		return pb.NewMetricsServiceClient(conn).ShowMetrics(ctx, &pb.ShowMetricsRequest{Names: []string{clientsMetric}, History: true})
	}) {
		histories[a.Node] = a.Value.GetHistory()
	}
	c.record(now, histories)
	if slices.ContainsFunc(running, func(node string) bool { return node != view.GetNode() && !c.hasAsked[node] }) {
		c.fillOwnGaps(ctx, view.GetNode())
	}
}

// fillOwnGaps asks the other nodes for the history of this one, which lacks the time between its last save and a crash.
func (c *Recorder) fillOwnGaps(ctx context.Context, self string) {
	answers := askPeers(ctx, c.Peers, func(ctx context.Context, peer clusterpb.ConsoleStateServiceClient) (*clusterpb.ReadTrackResponse, error) {
		return peer.ReadTrack(ctx, &clusterpb.ReadTrackRequest{Node: self})
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range answers {
		if own := c.tracks[self]; own != nil {
			own.fillGaps(a.Value)
			c.hasAsked[a.Node] = a.Err == nil || status.Code(a.Err) == codes.Unimplemented
		}
	}
}

// exportTrack returns the history of a node for fillOwnGaps.
func (c *Recorder) exportTrack(node string) *clusterpb.ReadTrackResponse {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tracks[node]
	if t == nil {
		return &clusterpb.ReadTrackResponse{}
	}
	resp := &clusterpb.ReadTrackResponse{FirstStep: t.First, LastStep: t.Last, Metrics: map[string]*clusterpb.ReadTrackResponse_Series{}}
	for name, values := range t.Values {
		resp.Metrics[name] = &clusterpb.ReadTrackResponse_Series{Values: slices.Clone(values)}
	}
	return resp
}

// record adds the histories that nodes returned at the time now.
func (c *Recorder) record(now time.Time, histories map[string]*pb.MetricHistory) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Before(c.latest) {
		return // a later request has finished first
	}
	c.latest = now
	step := stepOf(now)
	maps.DeleteFunc(histories, func(_ string, h *pb.MetricHistory) bool { return len(h.GetTimes()) == 0 })
	maps.DeleteFunc(c.tracks, func(_ string, t *track) bool { return t.Last <= step-keptSteps })
	// The gauges of one step must come from one moment. Otherwise the clients of a node that has just died would be
	// counted on that node and also on the nodes to which they reconnected.
	keepsGauges := false
	for node, t := range c.tracks {
		keepsGauges = keepsGauges || t.Last == step && histories[node] == nil
	}
	for node, h := range histories {
		if c.tracks[node] == nil {
			c.tracks[node] = newTrack(h, now)
		}
		c.tracks[node].add(h, now, keepsGauges)
	}
}

// countSteps returns how many steps have passed since the recording of a node began.
func (c *Recorder) countSteps(node string, now time.Time) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.tracks[node]; t != nil {
		return int(stepOf(now) - t.First + 1)
	}
	return 0
}

// read returns the recorded values of a time range that ends now. It leaves out the time before the recording of
// the console's own node began, because the totals of that time would lack this node.
func (c *Recorder) read(cluster *pb.ShowClusterResponse, r timeRange, now time.Time) window {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := newWindow(r, now)
	from := w.first
	if own := c.tracks[cluster.GetNode()]; own != nil {
		from = max(from, own.First)
	}
	isMember := map[string]bool{}
	for _, m := range cluster.GetMembers() {
		isMember[m.GetNode()] = true
	}
	for node, t := range c.tracks {
		w.addNode(node, t, from, isMember[node])
	}
	return w
}

func (c *Recorder) save() error {
	var plain, packed bytes.Buffer
	c.mu.Lock()
	err := gob.NewEncoder(&plain).Encode(c.tracks)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	z := gzip.NewWriter(&packed)
	if _, err := plain.WriteTo(z); err != nil {
		return err
	}
	if err := z.Close(); err != nil {
		return err
	}
	return c.file.Write(packed.Bytes())
}

func (c *Recorder) load() error {
	packed, err := c.file.Read()
	if err != nil {
		return err
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	var plain bytes.Buffer
	if _, err := plain.ReadFrom(z); err != nil { // reading to the end verifies the checksum
		return err
	}
	tracks := map[string]*track{}
	if err := gob.NewDecoder(&plain).Decode(&tracks); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tracks = tracks
	return nil
}
