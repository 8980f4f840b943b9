package membership

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// This file repeats the attempts of an operator's join until both nodes are in one cluster.

const (
	// retryPause is the shortest pause between two attempts. A random part of up to four times as much separates two nodes
	// that have given way to each other.
	retryPause = 100 * time.Millisecond
	// answerTime is reserved before the deadline of a call, so that the caller learns what the join was waiting for.
	answerTime = time.Second
)

// JoinCluster brings this node and the discovery node into one cluster. If this node has other members and the discovery node
// has none, the discovery node is the one that joins. JoinCluster waits for nodes that are down or busy until the deadline of
// ctx, or without one for Config.JoinTimeout. In that case, an attempt that is making progress may take longer.
func (j *Joiner) JoinCluster(ctx context.Context, req *pb.JoinClusterRequest, progress func(pb.JoinPhase, string)) (*pb.JoinResult, error) {
	limit, withLimit := j.cfg.JoinTimeout, j.limitJoin
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline)
		limit -= min(limit/4, answerTime)
		withLimit = context.WithTimeout
	}
	end := time.Now().Add(limit)
	ctx, cancel := withLimit(ctx, limit)
	defer cancel()
	defer context.AfterFunc(j.node.Context(), cancel)()

	a := attempt{discovery: req.GetDiscoveryNode(), isDryRun: req.GetDryRun(), mayInvite: true, progress: omitRepeats(progress)}
	var obstacle error
	for {
		result, err := j.tryJoin(ctx, a)
		if result != nil || !isTemporary(err) || j.isOwnLoopback(a.discovery) {
			return result, err
		}
		if ctx.Err() != nil || !time.Now().Before(end) { // an earlier error says more than "timed out"
			return nil, cmp.Or(obstacle, err)
		}
		obstacle = err
		a.progress(pb.JoinPhase_JOIN_PHASE_CHECK, "waiting, because "+err.Error())
		if !cadence.Pause(ctx, retryPause+rand.N(4*retryPause)) {
			return nil, obstacle
		}
	}
}

// isTemporary reports whether the obstacle to a join can go away without an operator.
func isTemporary(err error) bool {
	switch apierror.ReasonOf(err) {
	case pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, pb.ErrorReason_ERROR_REASON_NO_QUORUM:
		return true
	default:
		return errors.Is(err, meta.ErrNoQuorum) || errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
	}
}

// isOwnLoopback reports whether a node with an outside address was given its own port on a loopback address. That comes from
// copying the default node name, and no partner is going to start there.
func (j *Joiner) isOwnLoopback(discovery string) bool {
	_, address, _ := ParseNode(discovery)
	host, port, _ := net.SplitHostPort(address)
	ownHost, ownPort, _ := net.SplitHostPort(j.node.Address)
	return port == ownPort && net.ParseIP(host).IsLoopback() && net.ParseIP(ownHost).IsGlobalUnicast()
}

// omitRepeats reports each step once, however many attempts pass it.
func omitRepeats(progress func(pb.JoinPhase, string)) func(pb.JoinPhase, string) {
	isReported := map[string]bool{}
	return func(step pb.JoinPhase, text string) {
		if !isReported[text] {
			isReported[text] = true
			progress(step, text)
		}
	}
}

// newBusyError returns the error of a join that has to wait for the join of a node.
func newBusyError(node string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "node "+node+" is taking part in another join")
}

// invite asks a standalone node to join the cluster of this one.
func (j *Joiner) invite(ctx context.Context, client clusterpb.ClusterServiceClient, name string, a attempt) (*pb.JoinResult, error) {
	a.progress(pb.JoinPhase_JOIN_PHASE_CHECK, name+" is alone, so it is the node that joins")
	j.isInviting.Store(true)
	defer j.isInviting.Store(false)
	resp, err := client.Invite(ctx, &clusterpb.InviteRequest{ValidateOnly: a.isDryRun})
	if err != nil {
		return nil, local.FromStatus(name, err)
	}
	result := &pb.JoinResult{}
	return result, proto.Unmarshal(resp.GetResult(), result)
}

// acceptInvitation makes one attempt to join the cluster of a node on which an operator has run the join.
func (j *Joiner) acceptInvitation(ctx context.Context, from peer.Identity, isDryRun bool) (*clusterpb.InviteResponse, error) {
	name, _, _ := strings.Cut(from.Name, "@")
	result, err := j.tryJoin(ctx, attempt{discovery: name + "@" + from.Address, isDryRun: isDryRun, progress: func(_ pb.JoinPhase, text string) {
		j.node.Log.Info("joining at the request of another node", "node", from.Name, "dry_run", isDryRun, "step", text)
	}})
	if err != nil {
		return nil, err
	}
	encoded, err := proto.Marshal(result)
	return &clusterpb.InviteResponse{Result: encoded}, err
}

// A join transfers the whole metadata, which can take any length of time on a slow line. Its limit therefore applies to the time
// without progress.

// progressPoll is the time between two checks for the progress of a join.
const progressPoll = time.Second

// limitJoin returns a context that ends with context.DeadlineExceeded when the join has made no progress for a time.
func (j *Joiner) limitJoin(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ending, cancel := context.WithCancelCause(ctx)
	watch := joinWatch{joiner: j, callReports: j.node.Port.CountCallReports()}
	go func() {
		defer cancel(context.DeadlineExceeded)
		for end := time.Now().Add(limit); time.Now().Before(end); {
			if !cadence.Pause(ending, min(time.Until(end), progressPoll)) {
				return
			}
			if watch.poll() {
				end = time.Now().Add(limit)
			}
		}
	}()
	return limitedContext{ctx, ending}, func() { cancel(nil) }
}

// limitedContext ends like a context with a deadline, although it has none that a call could pass on. It takes its values from the
// parent, because a context that is derived from it would otherwise find ending, and take its error.
type limitedContext struct {
	context.Context
	ending context.Context
}

// Done implements context.Context.
func (c limitedContext) Done() <-chan struct{} { return c.ending.Done() }

// Err implements context.Context.
func (c limitedContext) Err() error {
	err := c.ending.Err()
	if err != nil && errors.Is(context.Cause(c.ending), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// joinWatch has the highest values that a join has reached. A request that the leader repeats, for example because the disk of this node
// is full, is thus no progress.
type joinWatch struct {
	joiner      *Joiner
	applied     uint64
	raftBytes   int64 // of the request that follows applied
	callReports uint64
}

// poll reports whether the join has advanced since the last call.
func (w *joinWatch) poll() (hasAdvanced bool) {
	node, before := w.joiner.node, *w
	w.callReports = node.Port.CountCallReports()
	if applied, isWaiting := node.Meta.CatchUpProgress(); isWaiting {
		if applied > w.applied {
			w.applied, w.raftBytes = applied, 0
		}
		w.raftBytes = max(w.raftBytes, node.Port.CountRaftBytes())
	}
	return *w != before || w.joiner.isInviting.Load()
}
