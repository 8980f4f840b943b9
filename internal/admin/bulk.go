package admin

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// SessionCloser ends sessions of this node. DisconnectIf and DeleteIf skip a session that
// has been registered again since the given epoch. *cluster.Cluster implements it.
type SessionCloser interface {
	DisconnectIf(id message.SessionID, epoch message.Epoch) bool
	DeleteIf(ctx context.Context, ids []message.SessionID, epochs []message.Epoch, report func(i int, isGone bool)) error
	// AwaitRecordedEnds waits until the cluster knows of all connections that have ended.
	AwaitRecordedEnds(ctx context.Context)
}

// defaultCloseRate is the number of sessions per second that a node closes or deletes.
const defaultCloseRate = 2000

// Offline sessions are deleted in groups, because one write to the disk serves a whole group. A group occupies several
// processors at once, so messages wait for it. At the default rate, a group of one groupInterval has 4 sessions.
// Groups of 8 already double the p99 latency on two cores, and a group of 100 delays messages by a millisecond.
const (
	groupInterval  = 2 * time.Millisecond
	maxDeleteGroup = 500
)

// selected is a session as it was when it matched a condition.
type selected struct {
	id        message.SessionID
	epoch     message.Epoch
	isOnline  bool
	isDurable bool
	messages  uint64
}

func newSelected(s *session.Info) selected {
	return selected{id: s.ID, epoch: s.Epoch, isOnline: s.State == queue.Online, isDurable: s.Durable, messages: uint64(s.Pending + s.Inflight)}
}

// forEachPaced calls fn for at most rate sessions per second. The calls overlap, and the first error stops them.
func forEachPaced(ctx context.Context, list []selected, rate uint32, fn func(selected) error) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(disconnectWorkers)
	interval, next := time.Second/time.Duration(rate), time.Now()
	for _, s := range list {
		if wait := time.Until(next); wait > 0 {
			cadence.Pause(running, wait)
		} else if wait < -maxCatchUp {
			next = time.Now().Add(-maxCatchUp)
		}
		if running.Err() != nil {
			break
		}
		next = next.Add(interval)
		g.Go(func() error { return fn(s) })
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// maxCatchUp limits the burst with which forEachPaced and forEachGroup make up for a delay.
const maxCatchUp = 100 * time.Millisecond

// forEachGroup calls fn for one group of sessions after the other, with at most rate sessions per second. The first error stops it.
// A group has the sessions that became due since the previous one, so a slow disk makes the groups larger and does not lower the rate.
func forEachGroup(ctx context.Context, list []selected, rate uint32, fn func([]selected) error) error {
	perSession := max(time.Second/time.Duration(rate), 1)
	interval := max(min(groupInterval, maxDeleteGroup*perSession), perSession)
	doneUntil := time.Now().Add(-interval) // the sessions that were due up to this time have been passed to fn
	for len(list) > 0 {
		if cadence.Pause(ctx, interval-time.Since(doneUntil)); ctx.Err() != nil {
			return ctx.Err()
		}
		now := time.Now()
		due := min(now.Sub(doneUntil), max(maxCatchUp, interval))
		size := min(int(due/perSession), maxDeleteGroup, len(list))
		doneUntil = now.Add(time.Duration(size)*perSession - due)
		if err := fn(list[:size]); err != nil {
			return err
		}
		list = list[size:]
	}
	return nil
}

type bulkService struct {
	pb.UnsafeBulkSessionServiceServer // a new method must not compile until written
	s                                 *Server
}

func (b bulkService) CloseSessions(req *pb.CloseSessionsRequest, stream grpc.ServerStreamingServer[pb.CloseSessionsResponse]) error {
	if err := checkClose(req); err != nil {
		return err
	}
	ctx, send := stream.Context(), newProgress(stream)
	t := &tally{report: func(p *pb.JobProgress) {
		send.progress(&pb.CloseSessionsResponse{Event: &pb.CloseSessionsResponse_Progress{Progress: p}})
	}}
	t.add(0, 0) // another node waits only briefly for the first message
	if isDeleting(req) && !req.GetDryRun() && !b.s.cfg.Cluster.Show().GetHasQuorum() {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, "sessions cannot be deleted without a majority of the cluster, "+
			"because their clients may have connected to other nodes")
	}
	list, err := b.selectSessions(ctx, req) // also validates the filters before other nodes get them
	if err != nil {
		return err
	}
	names := []string{b.s.cfg.Name}
	var undeclared []*pb.Group
	if !req.GetLocalOnly() {
		names = b.s.listNodes(allDataNodes())
		undeclared = b.s.readUndeclaredGroups(ctx)
	}
	answers := fanout.Ask(names, func(name string) (*pb.CloseSessionsResult, error) {
		if name == b.s.cfg.Name {
			return b.closeHere(ctx, req, list, t)
		}
		return b.closeOn(ctx, name, req, t)
	})
	sum, leaving := &pb.CloseSessionsResult{DryRun: req.GetDryRun()}, departures{}
	for _, a := range answers {
		part := a.Value // a node that fails may have done a part
		sum.Disconnected += part.GetDisconnected()
		sum.Deleted += part.GetDeleted()
		sum.DeletedMessages += part.GetDeletedMessages()
		sum.Skipped += part.GetSkipped()
		sum.Failures = append(sum.Failures, part.GetFailures()...)
		for _, d := range part.GetDepartures() {
			leaving[groupspec.KeyOf(d)] += d.GetMembers()
		}
		if a.Err != nil {
			sum.Failures = append(sum.Failures, newNodeFailure(a.Node, a.Err))
		}
	}
	sum.DeletedJobs = leaving.countLostJobs(undeclared)
	if req.GetLocalOnly() {
		sum.Departures = answers[0].Value.GetDepartures()
	}
	return send.end(&pb.CloseSessionsResponse{Event: &pb.CloseSessionsResponse_Result{Result: sum}, Failures: sum.GetFailures()}, ctx.Err())
}

func isDeleting(req *pb.CloseSessionsRequest) bool {
	return req.GetAction() != pb.CloseAction_CLOSE_ACTION_DISCONNECT
}

func checkClose(req *pb.CloseSessionsRequest) error {
	_, isKnown := pb.CloseAction_name[int32(req.GetAction())]
	conditions := slices.DeleteFunc(slices.Clone(req.GetFilters()), isDefaultMountpoint)
	switch {
	case !isKnown || req.GetAction() == pb.CloseAction_CLOSE_ACTION_UNSPECIFIED:
		return missing("action", "the action is missing or unknown")
	case len(conditions) == 0 && len(req.GetClientIds()) == 0 && req.GetOfflineFor() == nil:
		return missing("filters", "give a filter, client ids or a minimum offline time; a request without a condition would select every session")
	case req.GetOfflineFor() != nil && req.GetOfflineFor().AsDuration() <= 0:
		return invalidArgument("offline-for", "the offline time must be positive")
	case slices.Contains(req.GetClientIds(), ""):
		return invalidArgument("client-ids", "a client id is empty")
	}
	for _, f := range conditions {
		if f.GetValue() == "" { // usually an unset variable in a script
			return invalidArgument(f.GetField(), "the filter on "+f.GetField()+" has no value; to match an empty field, use the pattern ^$")
		}
	}
	return nil
}

func isDefaultMountpoint(f *pb.Filter) bool {
	return f.GetField() == "mountpoint" && f.GetOperator() == pb.Filter_OPERATOR_EQUAL && f.GetValue() == ""
}

func (b bulkService) selectSessions(ctx context.Context, req *pb.CloseSessionsRequest) (list []selected, err error) {
	filters := slices.Clone(req.GetFilters())
	if d := req.GetOfflineFor(); d != nil { // by this node's clock, which also recorded the end of the connection
		latest := strconv.FormatInt(time.Now().Add(-d.AsDuration()).UnixMilli(), 10)
		filters = append(filters, &pb.Filter{Field: "offline_since", Operator: pb.Filter_OPERATOR_LESS_OR_EQUAL, Value: latest})
	}
	err = b.s.lists.SelectSessions(ctx, limitsOf(ctx), filters, req.GetClientIds(), func(s *session.Info) {
		switch {
		case s.ID.IsBridge(), b.s.cfg.Owners.Owner(s.ID) != b.s.cfg.Name:
		case isPartOfNode(s) && !namesClients(req):
		case req.GetAction() == pb.CloseAction_CLOSE_ACTION_DISCONNECT && s.State != queue.Online:
		case req.GetAction() == pb.CloseAction_CLOSE_ACTION_DELETE_OFFLINE && (s.State != queue.Offline || s.OfflineSince.IsZero()):
		default: // without OfflineSince, a client is just connecting
			list = append(list, newSelected(s))
		}
	})
	return list, err
}

// isPartOfNode reports whether a session is in use by a sink, or by the program that embeds the node.
func isPartOfNode(s *session.Info) bool {
	return sink.IsMember(s.ID.ClientID) || strings.HasPrefix(s.ID.ClientID, message.InlinePrefix) && s.State == queue.Online
}

func namesClients(req *pb.CloseSessionsRequest) bool {
	return len(req.GetClientIds()) > 0 || slices.ContainsFunc(req.GetFilters(), func(f *pb.Filter) bool {
		return f.GetField() == "client_id" && f.GetOperator() == pb.Filter_OPERATOR_EQUAL
	})
}

// closeHere disconnects or deletes the listed sessions of this node. After an error, the result counts those already closed.
func (b bulkService) closeHere(ctx context.Context, req *pb.CloseSessionsRequest, list []selected, t *tally) (*pb.CloseSessionsResult, error) {
	var mu sync.Mutex // guards result
	result := &pb.CloseSessionsResult{Departures: b.s.listOwnDepartures(list, isDeleting(req))}
	count := func(s selected, isDisconnected, isDeleted bool) {
		mu.Lock()
		defer mu.Unlock()
		if isDisconnected {
			result.Disconnected++
		}
		if isDeleted {
			result.Deleted++
			result.DeletedMessages += s.messages
		}
		if !isDisconnected && !isDeleted {
			result.Skipped++
		}
	}
	if req.GetDryRun() {
		for _, s := range list {
			count(s, s.isOnline, isDeleting(req))
		}
		return result, nil
	}
	t.add(0, uint64(len(list)))
	closer, rate := b.s.cfg.Closer, cmp.Or(req.GetRate(), defaultCloseRate)
	var online []selected
	for _, s := range list {
		if s.isOnline {
			online = append(online, s)
		}
	}
	offline := slices.DeleteFunc(list, func(s selected) bool { return s.isOnline })
	err := forEachPaced(ctx, online, rate, func(s selected) (err error) { // one by one, so that the clients do not all reconnect at once
		isDisconnected, isDeleted := closer.DisconnectIf(s.id, s.epoch), false
		if isDeleting(req) {
			err = b.deleteGroup(ctx, []selected{s}, func(_ selected, isGone bool) { isDeleted = isGone })
		}
		if err == nil || isDisconnected {
			count(s, isDisconnected, isDeleted)
		}
		t.add(1, 0)
		return err
	})
	if err != nil {
		return result, err
	}
	return result, forEachGroup(ctx, offline, rate, func(group []selected) error { // a request that only disconnects selects none of these
		defer t.add(uint64(len(group)), 0)
		return b.deleteGroup(ctx, group, func(s selected, isGone bool) { count(s, false, isGone) })
	})
}

// deleteGroup deletes sessions, and calls report for each one whose outcome is known.
func (b bulkService) deleteGroup(ctx context.Context, group []selected, report func(s selected, isGone bool)) error {
	ids, epochs := make([]message.SessionID, len(group)), make([]message.Epoch, len(group))
	for i, s := range group {
		ids[i], epochs[i] = s.id, s.epoch
	}
	return b.s.cfg.Closer.DeleteIf(ctx, ids, epochs, func(i int, isGone bool) { report(group[i], isGone) })
}

func (b bulkService) closeOn(ctx context.Context, node string, req *pb.CloseSessionsRequest, t *tally) (result *pb.CloseSessionsResult, err error) {
	req = proto.CloneOf(req)
	req.LocalOnly, req.Filters = true, query.RequireValues(req.GetFilters())
	onProgress := t.follow()
	err = followStream(ctx, b.s, node, func(ctx context.Context, conn grpc.ClientConnInterface) (grpc.ServerStreamingClient[pb.CloseSessionsResponse], error) {
		return pb.NewBulkSessionServiceClient(conn).CloseSessions(ctx, req)
	}, func(resp *pb.CloseSessionsResponse) error {
		onProgress(resp.GetProgress())
		result = resp.GetResult()
		return nil
	})
	if err == nil && result == nil {
		err = errNoResult
	}
	return result, err
}
