package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// feed is one node's part of a list: rows in order, then how it ended. sum and
// err may be read once rows is closed.
type feed struct {
	name string
	rows chan *pb.SessionRow
	head *pb.SessionRow
	sum  *pb.ShowSessionsSummary
	err  error
}

// listSessions answers a query with the rows of this node and, unless q is local, of the other members
// that may have some, merged in order. Only a few rows of each node are in memory at a time. The
// summary names members that fail; a failure of this node ends the call.
func (e *Engine) listSessions(ctx context.Context, q *sessionQuery, emit func(*pb.SessionRow) error) (*pb.ShowSessionsSummary, error) {
	out := newOutlet(q.query, func(m proto.Message) error { return emit(m.(*pb.SessionRow)) }) //nolint:forcetypeassert // feeds send only this type
	feeds, err := e.mergeFeeds(ctx, q, out)
	if err != nil {
		return nil, err
	}
	if err := out.close(); err != nil {
		return nil, err
	}
	sum := &pb.ShowSessionsSummary{Shown: out.shown, Before: out.before()}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if local := feeds[0]; local.err != nil {
		return nil, local.err
	}
	for _, f := range feeds {
		if f.err != nil {
			sum.Failures = append(sum.Failures, &pb.NodeFailure{Node: f.name, Message: status.Convert(f.err).Message()})
			continue
		}
		sum.Total += f.sum.GetTotal()
		sum.Skipped += f.sum.GetSkipped()
	}
	slices.SortFunc(sum.GetFailures(), func(a, b *pb.NodeFailure) int { return cmp.Compare(a.GetNode(), b.GetNode()) })
	rest, counted := sum.GetTotal(), uint64(0)
	sum.Total = out.total(rest)
	if q.isCounted() || !q.request.GetPageOnly() {
		counted = sum.GetTotal()
	}
	sum.NextPageToken, err = out.next(rest, counted, q.request)
	return sum, err
}

// mergeFeeds puts the rows of all nodes that are asked into out, and returns how each
// part ended, this node's first.
func (e *Engine) mergeFeeds(ctx context.Context, q *sessionQuery, out *outlet) ([]*feed, error) {
	names := e.peersToAsk(q)
	if len(names) == 0 { // no other goroutine has to be woken for this one's rows
		sum, err := e.walkSessions(ctx, q, func(row *pb.SessionRow) error { return out.add(row) })
		return []*feed{{sum: sum, err: err}}, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel() // runs first: it ends the feeds

	names = slices.Insert(names, 0, thisNode)
	var feeds []*feed
	for i, produce := range e.listProducers(ctx, q, names) {
		feeds = append(feeds, e.startFeed(ctx, &wg, q, names[i], produce))
	}
	for row := takeSmallest(feeds, q.rowOrder()); row != nil; row = takeSmallest(feeds, q.rowOrder()) {
		if err := out.add(row); err != nil { // once it is full the feeds still count
			return nil, err
		}
	}
	return feeds, nil
}

// peersToAsk returns the other members that a query is about: all, or for one client
// id those that the registry names.
func (e *Engine) peersToAsk(q *sessionQuery) []string {
	if e.Peers == nil || q.localOnly {
		return nil
	}
	names := e.Peers.DataNames()
	if q.scope.ClientID == nil {
		return names
	}
	found, ok := e.Sessions.Locate(q.scope)
	if !ok {
		return names
	}
	return slices.DeleteFunc(names, func(n string) bool { return !slices.Contains(found, n) })
}

func (e *Engine) startFeed(ctx context.Context, wg *sync.WaitGroup, q *sessionQuery, name string, run producer) *feed {
	buffered := batchRows
	if q.needs&ofPayload != 0 || q.MaxBytes > 0 { // rows may be large, and each node has a feed
		buffered = 0
	}
	f := &feed{name: name, rows: make(chan *pb.SessionRow, buffered)}
	wg.Go(func() {
		defer close(f.rows)
		f.sum, f.err = e.guardFeed(func() (*pb.ShowSessionsSummary, error) {
			return run(func(row *pb.SessionRow) error {
				select {
				case f.rows <- row:
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
		})
	})
	return f
}

// guardFeed keeps a panic in a feed's goroutine, where no interceptor sees it,
// to the one call.
func (e *Engine) guardFeed(run func() (*pb.ShowSessionsSummary, error)) (sum *pb.ShowSessionsSummary, err error) {
	err = e.Recover(context.Background(), "ShowSessions", func(context.Context) (err error) {
		sum, err = run()
		return err
	})
	return sum, err
}

// takeSmallest takes the smallest of the feeds' first rows; nil when all have ended.
func takeSmallest(feeds []*feed, order func(a, b *pb.SessionRow) int) *pb.SessionRow {
	var least *feed
	for _, f := range feeds {
		if f.head == nil {
			f.head = <-f.rows // nil once closed
		}
		if f.head != nil && (least == nil || order(f.head, least.head) < 0) {
			least = f
		}
	}
	if least == nil {
		return nil
	}
	row := least.head
	least.head = nil
	return row
}

// rowOrder is the order of the rows; that of the keys without reflection.
func (q *sessionQuery) rowOrder() func(a, b *pb.SessionRow) int {
	if !q.sorted {
		return compareRows
	}
	return func(a, b *pb.SessionRow) int { return q.compare(a, b) }
}

func compareRows(a, b *pb.SessionRow) int {
	return cmp.Or(
		cmp.Compare(a.GetMountpoint(), b.GetMountpoint()),
		cmp.Compare(a.GetClientId(), b.GetClientId()),
		cmp.Compare(a.GetNode(), b.GetNode()),
	)
}

// ErrSilent means that another node sent nothing within the peer timeout.
var ErrSilent = errors.New("no answer")

// askPeer lets another member answer the same query about itself.
func (e *Engine) askPeer(ctx context.Context, name string, q *sessionQuery, emit func(*pb.SessionRow) error) (*pb.ShowSessionsSummary, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := e.PeerTimeout()
	silence := time.AfterFunc(limit, func() {
		cancel(fmt.Errorf("%w within %s", ErrSilent, limit))
	})
	defer silence.Stop()
	req := q.remote
	sum, err := e.receiveRows(ctx, name, req, emit, silence, limit)
	for req = q.withoutUnknown(req, err); req != nil; req = q.withoutUnknown(req, err) {
		sum, err = e.receiveRows(ctx, name, req, emit, silence, limit)
	}
	if cause := context.Cause(ctx); errors.Is(cause, ErrSilent) {
		err = cause
	}
	return sum, err
}

// withoutUnknown returns the request without a field that a member of an older version has refused; its rows have
// no value there. It returns nil if err is another one.
func (q *sessionQuery) withoutUnknown(req *pb.ShowSessionsRequest, err error) *pb.ShowSessionsRequest {
	e := apierror.FromStatus(status.Convert(err))
	if e == nil || e.Reason != pb.ErrorReason_ERROR_REASON_UNKNOWN_FIELD || !slices.Contains(req.GetFields(), e.Metadata["field"]) {
		return nil
	}
	req = proto.CloneOf(req)
	req.Fields = slices.DeleteFunc(req.GetFields(), func(name string) bool { return name == e.Metadata["field"] })
	if req.GetPageToken() != "" {
		if req.PageToken, err = q.token(&position{row: q.after.row, repeats: q.after.repeats}, req); err != nil {
			return nil
		}
	}
	return req
}

// receiveRows runs the timer silence only while it waits for the member, not while
// the reader of the list is slow.
func (e *Engine) receiveRows(ctx context.Context, name string, req *pb.ShowSessionsRequest, emit func(*pb.SessionRow) error,
	silence *time.Timer, limit time.Duration,
) (*pb.ShowSessionsSummary, error) {
	conn, err := e.Peers.Conn(ctx, name)
	if err != nil {
		return nil, err
	}
	stream, err := pb.NewSessionServiceClient(conn).ShowSessions(ctx, req)
	if err != nil {
		return nil, err
	}
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil, errors.New("the response ended without a summary")
		}
		if err != nil {
			return nil, err
		}
		silence.Stop()
		for _, row := range resp.GetRows() {
			if err := emit(row); err != nil {
				return nil, err
			}
		}
		if resp.GetSummary() != nil {
			return resp.GetSummary(), nil
		}
		silence.Reset(limit)
	}
}
