package migratecmd

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

const (
	// maxBatch is how many retained messages are asked for at once. VerneMQ drops those that
	// exceed max_online_messages, 1000 by default.
	maxBatch = 200
	// quiet is how long the reader waits for the next message of a batch: with
	// subscriber_retain_mode = syncwait VerneMQ begins after two seconds.
	quiet = 3 * time.Second
	// maxIdleRounds is how often the missing messages are asked for without any result.
	maxIdleRounds = 2
)

// errNotSent is the failure of a retained message that never arrives.
var errNotSent = errors.New("VerneMQ lists this message but does not send it; check that vernemq= is a listener of this " +
	"mountpoint, and that the user may read the topic")

// importRetained imports the retained messages of a listener's mountpoint. VerneMQ sends only so
// many at a subscription, so it is asked for them in batches, by the list of its HTTP API.
func (in *importer) importRetained(ctx context.Context, src *source) error {
	t := in.tally("retained messages")
	topics, listErr := src.retainedTopics(ctx)
	hasNoList := src.o.from == fromMosquitto || errors.Is(listErr, errBadRequest) // VerneMQ has "retain show" since 1.7
	if listErr != nil && src.o.only != onlyRetained && !hasNoList {
		return listErr
	}
	topics = slices.DeleteFunc(topics, func(name string) bool {
		return !slices.ContainsFunc(src.o.topics, func(filter string) bool { return topic.Match(filter, name) })
	})
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	outside := 0
	enqueue := func(m *packet.Publish) { // waits while the cluster is slower than the source
		name, hasPrefix := strings.CutPrefix(m.Topic, src.o.stripPrefix)
		if !hasPrefix {
			outside++
			return
		}
		m.Topic = name
		group.Go(func() error { return in.importMessage(ctx, t, src.o.mountpoint, m) })
	}
	report := func() { in.report(t, len(topics), false) }
	var missing []string
	var err error
	if listErr == nil {
		missing, err = src.fetchListed(ctx, topics, enqueue, report)
	} else {
		var messages []*packet.Publish
		messages, err = in.readUnlisted(ctx, src, listErr)
		for batch := range slices.Chunk(messages, maxBatch) {
			for _, m := range batch {
				enqueue(m)
			}
			report()
		}
	}
	if failed := group.Wait(); failed != nil {
		return failed
	}
	if err != nil {
		return err
	}
	if outside > 0 {
		in.addNote("note: skipped %d retained messages whose topics do not begin with %q", outside, src.o.stripPrefix)
	}
	for _, name := range missing {
		in.countFailure(t, name, errNotSent.Error())
	}
	in.report(t, len(topics), true)
	return nil
}

func (in *importer) importMessage(ctx context.Context, t *tally, mountpoint string, m *packet.Publish) error {
	ctx, cancel := in.f.Context(ctx)
	defer cancel()
	resp, err := pb.NewRetainServiceClient(in.conn).ImportRetained(ctx, &pb.ImportRetainedRequest{
		Topic: m.Topic, Mountpoint: mountpoint, Payload: m.Payload, Qos: uint32(m.QoS), Expiry: m.Expiry,
		Properties: convertProperties(m.Properties),
	})
	if st := status.Convert(err); st.Code() == codes.ResourceExhausted && len(st.Details()) == 0 { // gRPC's own limit
		err = errors.New("the message exceeds the size of a request; run the command on a node, whose admin socket accepts 64 MiB")
	}
	return in.count(t, m.Topic, resp.GetOutcome(), err)
}

// retainedReader subscribes to topics in order to receive their retained messages.
type retainedReader struct {
	src       *source
	onMessage func(*packet.Publish) // called once for each topic
	onBatch   func()
	// readsQoS: the broker keeps the QoS of a retained message, which only a subscription with QoS 2 shows.
	readsQoS bool
	client   *client // nil without a connection
	batch    int     // filters in one SUBSCRIBE; it shrinks to fit VerneMQ's limits

	news     chan struct{} // signals that a message has arrived
	mu       sync.Mutex    // guards received
	received map[string]bool
}

func newRetainedReader(src *source, onMessage func(*packet.Publish)) *retainedReader {
	return &retainedReader{src: src, onMessage: onMessage, batch: maxBatch, received: map[string]bool{}, news: make(chan struct{}, 1)}
}

// fetchListed passes on the messages of the topics, and returns the topics whose messages did not arrive.
func (s *source) fetchListed(ctx context.Context, topics []string, onMessage func(*packet.Publish), onBatch func()) ([]string, error) {
	r := newRetainedReader(s, onMessage)
	r.onBatch = onBatch
	if err := r.connect(ctx); err != nil {
		return nil, err
	}
	missing, err := r.fetchTopics(ctx, topics)
	r.disconnect()
	return r.dropReceived(missing), err
}

func (r *retainedReader) connect(ctx context.Context) (err error) {
	r.client, err = r.src.connect(ctx, r.receive)
	return err
}

func (r *retainedReader) disconnect() {
	if r.client != nil {
		r.client.disconnect()
		r.client = nil
	}
}

// receive passes a message on, unless it answers a repeated request.
func (r *retainedReader) receive(m *packet.Publish) {
	if !m.Retain {
		return
	}
	if !r.readsQoS {
		m.QoS = 2 // VerneMQ sends a retained message with the QoS of the subscription, and 2 has the same effect here
	}
	r.mu.Lock()
	isNew := !r.received[m.Topic]
	r.received[m.Topic] = true
	r.mu.Unlock()
	if isNew {
		r.onMessage(m)
	}
	latch.Signal(r.news)
}

// dropReceived returns the topics whose messages have not arrived.
func (r *retainedReader) dropReceived(topics []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return r.received[name] })
}

// fetchTopics asks for the missing messages until no further one arrives. It returns the topics that
// VerneMQ still lists and does not send.
func (r *retainedReader) fetchTopics(ctx context.Context, topics []string) (missing []string, err error) {
	for idle := 0; len(topics) > 0 && idle < maxIdleRounds; topics = missing {
		for rest := topics; len(rest) > 0; {
			n, err := r.fetchBatch(ctx, rest)
			if err != nil {
				return nil, err
			}
			rest = rest[n:]
			r.onBatch()
		}
		if missing = r.dropReceived(topics); len(missing) < len(topics) {
			idle = 0
			continue
		}
		idle++
		if missing, err = r.dropDeleted(ctx, missing); err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// dropDeleted returns the topics that VerneMQ still lists.
func (r *retainedReader) dropDeleted(ctx context.Context, topics []string) ([]string, error) {
	listed, err := r.src.retainedTopics(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(topics, func(name string) bool {
		_, found := slices.BinarySearch(listed, name)
		return !found
	}), nil
}

// fetchBatch asks for the messages of the first topics, and returns how many topics it has asked for.
func (r *retainedReader) fetchBatch(ctx context.Context, topics []string) (int, error) {
	topics = r.client.limitToPacket(topics[:min(len(topics), r.batch)])
	qos := byte(1)
	if r.readsQoS {
		qos = 2
	}
	granted, err := r.client.subscribe(ctx, topics, qos)
	switch {
	case errors.Is(err, errClosed) && len(topics) > 1:
		// VerneMQ closes the connection at a packet beyond max_message_size, and need not announce that limit.
		r.batch = len(topics) / 2
		r.disconnect()
		return 0, r.connect(ctx)
	case err != nil:
		return 0, err
	case granted < len(topics):
		// This is max_subscriptions_per_client, or else the next batch begins with a forbidden topic and fails.
		r.batch = granted
	}
	if err := r.await(ctx, func() bool { return len(r.dropReceived(topics[:granted])) == 0 }); err != nil {
		return 0, err
	}
	if err := r.checkSilence(ctx); err != nil {
		return 0, err
	}
	return granted, r.client.unsubscribe(ctx, topics)
}

// checkSilence returns an error if no message has arrived so far, and VerneMQ has the setting that drops them all.
func (r *retainedReader) checkSilence(ctx context.Context) error {
	r.mu.Lock()
	hasReceived := len(r.received) > 0
	r.mu.Unlock()
	if hasReceived || r.readsQoS {
		return nil
	}
	limits, err := r.src.readOnlineLimits(ctx)
	if limits.hasUnlimited {
		return command.Partial("VerneMQ sends no retained messages while max_online_messages is -1; run %q, and repeat the command", raiseMaxOnline)
	}
	return err
}

// fetchFilters receives the messages of filters. Their number is unknown, so it waits until VerneMQ is quiet.
func (r *retainedReader) fetchFilters(ctx context.Context, filters []string) error {
	for filter := range slices.Chunk(filters, 1) {
		if _, err := r.client.subscribe(ctx, filter, 0); err != nil {
			return err
		}
		if err := r.await(ctx, func() bool { return false }); err != nil {
			return err
		}
		if err := r.client.unsubscribe(ctx, filter); err != nil {
			return err
		}
	}
	return nil
}

// await returns when isComplete reports true or VerneMQ is quiet.
func (r *retainedReader) await(ctx context.Context, isComplete func() bool) error {
	silence := time.NewTimer(quiet)
	defer silence.Stop()
	for !isComplete() {
		select {
		case <-r.news:
			silence.Reset(quiet)
		case <-silence.C:
			return nil
		case <-r.client.gone:
			return r.client.explainClose()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
