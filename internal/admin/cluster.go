package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

type clusterService struct {
	pb.UnsafeClusterServiceServer // a new method must not compile until written
	s                             *Server
}

func (c clusterService) ShowCluster(ctx context.Context, _ *pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
	resp := c.s.cfg.Cluster.Show()
	c.askFigures(ctx, resp)
	return resp, nil
}

// askFigures adds the figures that only the members themselves have. A member without an answer is
// not running, although its link may still be up.
func (c clusterService) askFigures(ctx context.Context, resp *pb.ShowClusterResponse) {
	patience := readiness.AnswerTime
	if end, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(end)/2)
	}
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var wg sync.WaitGroup
	spools := make([]map[string]int64, len(resp.GetMembers())) // of each member, by the name of the receiver
	links := make([]map[string]bool, len(resp.GetMembers()))   // likewise
	var lags map[string]*durationpb.Duration
	for i, m := range resp.GetMembers() {
		self := m.GetNode() == resp.GetNode()
		if !self && (!m.GetRunning() || m.GetDiverged()) {
			continue
		}
		wg.Go(func() {
			asking, stop := c.whileLinked(limited, m)
			defer stop()
			own, err := c.s.readStatus(asking, m.GetNode())
			if err != nil {
				if m.Running = self; !self {
					m.Since = nil // the link is up since then; the time at which the member stopped to answer is unknown
				}
				return
			}
			spools[i], links[i] = own.GetSpooledBytes(), own.GetMembers()
			m.Sessions, m.Queued = new(own.GetNumOnline()+own.GetNumOffline()), new(own.GetNumQueued())
			m.Applied, m.Cordoned, m.Ready = new(own.GetApplied()), own.GetCordoned(), new(own.GetReady())
			m.NotReadyReasons, m.Autonomy, m.CopyMissing = own.GetNotReadyReasons(), own.GetAutonomy(), own.GetCopyMissing()
			c.noteSlowWitness(ctx, resp, m, time.Since(began))
			m.Memory, m.Waits, m.IndirectMembers = own.GetMemory(), own.GetWaits(), own.GetIndirectMembers()
			if m.GetRole() == pb.MemberRole_MEMBER_ROLE_LEADER {
				lags = own.GetFollowerLags()
			}
			if own.GetStartedAt() != nil { // the member's own start time is more accurate
				m.Since = own.GetStartedAt()
			}
		})
	}
	wg.Wait()
	newest := uint64(0)
	for _, m := range resp.GetMembers() {
		newest = max(newest, m.GetApplied())
	}
	for i, m := range resp.GetMembers() {
		m.LagTime = lags[m.GetNode()]
		if !m.GetWitness() {
			m.UnreachableWitnesses = listUnreachableWitnesses(resp, links[i])
		}
		for _, spool := range spools {
			m.SpooledBytes += spool[m.GetNode()]
		}
		if m.Applied != nil {
			m.Lag = new(newest - m.GetApplied())
		}
	}
}

// noteSlowWitness records that the answer of a member has shown a witness to be too far away. That is the member itself, or this
// node if the member is the leader. The first call may have had to connect, so a second one has to confirm it.
func (c clusterService) noteSlowWitness(ctx context.Context, view *pb.ShowClusterResponse, asked *pb.Member, took time.Duration) {
	witness := asked.GetNode()
	if c.s.cfg.IsWitness && asked.GetRole() == pb.MemberRole_MEMBER_ROLE_LEADER {
		witness = view.GetNode()
	}
	i := slices.IndexFunc(view.GetMembers(), func(m *pb.Member) bool { return m.GetNode() == witness && m.GetWitness() })
	limit := c.s.cfg.LeaderTimeout * 2 / 3 // the rest is for the pause between two heartbeats
	if i < 0 || took <= limit || asked.GetWitness() == c.s.cfg.IsWitness {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if _, err := c.s.readStatus(ctx, asked.GetNode()); err != nil {
		view.Members[i].SlowRoundTrip = durationpb.New(took)
	}
}

// whileLinked returns a context that ends when the link to a member is down. A member that hangs loses its link within a
// second, while a distant one keeps it.
func (c clusterService) whileLinked(ctx context.Context, member *pb.Member) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	name := member.GetNode()
	isLinked := func(m *pb.Member) bool { return m.GetNode() == name && m.GetRunning() }
	go func() {
		for cadence.Pause(ctx, readiness.PollInterval) {
			if !slices.ContainsFunc(c.s.cfg.Cluster.Show().GetMembers(), isLinked) {
				cancel()
			}
		}
	}()
	return ctx, cancel
}

// listUnreachableWitnesses returns the running witnesses whose link a member has reported as down.
func listUnreachableWitnesses(view *pb.ShowClusterResponse, links map[string]bool) (names []string) {
	for _, m := range view.GetMembers() {
		if isUp, isKnown := links[m.GetNode()]; m.GetWitness() && m.GetRunning() && isKnown && !isUp {
			names = append(names, m.GetNode())
		}
	}
	return names
}

func timestamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

func (c clusterService) JoinCluster(req *pb.JoinClusterRequest, stream grpc.ServerStreamingServer[pb.JoinClusterResponse]) error {
	if req.GetDiscoveryNode() == "" {
		return missing("discovery-node", "the discovery node is missing")
	}
	send := newProgress(stream)
	result, err := c.s.cfg.Joiner.JoinCluster(stream.Context(), req, func(step pb.JoinPhase, text string) {
		send.progress(&pb.JoinClusterResponse{Event: &pb.JoinClusterResponse_Progress{Progress: &pb.JoinProgress{Phase: step, Text: text}}})
	})
	if err == nil {
		warnings := result.GetEffect().GetWarnings()
		if !req.GetDryRun() {
			result.Members = c.memberNames()
			warnings = append(warnings, c.warnAfterJoin(stream.Context())...)
		}
		result.Effect = newEffect(req, counts{"nodes_added": 1})
		result.Effect.Warnings = warnings
	}
	if e, ok := errors.AsType[*apierror.Error](err); ok && e.Reason == pb.ErrorReason_ERROR_REASON_ALREADY_MEMBER {
		err = e.MarkGoalReached()
	}
	return send.end(&pb.JoinClusterResponse{Event: &pb.JoinClusterResponse_Result{Result: result}}, err)
}

// settingsTimeout is how long a node that has joined may take to apply the settings that are stored in the cluster.
const settingsTimeout = time.Second

// warnAfterJoin returns the weaknesses of the cluster that this node has joined, and a warning if the netsplit settings do not suit it.
func (c clusterService) warnAfterJoin(ctx context.Context) (warnings []string) {
	var view *pb.ShowClusterResponse
	for began := time.Now(); ; {
		view = c.s.cfg.Cluster.Show()
		c.askFigures(ctx, view)
		allOn, notAllOn := readiness.SortByNetsplitSettings(view)
		isDecided := allOn == nil || notAllOn == nil || time.Since(began) >= settingsTimeout
		if isDecided || !cadence.Pause(ctx, readiness.PollInterval) {
			break
		}
	}
	for _, w := range readiness.FindWeaknesses(view) {
		if w.Weight == readiness.Risk { // the links and the lag of a new member still change
			warnings = append(warnings, strings.TrimSpace(w.Text+". "+w.Help+" "+remedy.FormatCommand(w.Step)))
		}
	}
	if a := readiness.AdviseNetsplit(view); a != nil {
		warnings = append(warnings, a.Text+". "+a.Help+" "+remedy.FormatCommand(a.Step))
	}
	return warnings
}

func (c clusterService) memberNames() []string {
	var names []string
	for _, m := range c.s.cfg.Cluster.Show().GetMembers() {
		names = append(names, m.GetNode())
	}
	return names
}

func (c clusterService) FinalizeUpgrade(ctx context.Context, req *pb.FinalizeUpgradeRequest) (*pb.FinalizeUpgradeResponse, error) {
	wasPending, err := c.s.cfg.Finalizer.Finalize(ctx, req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &pb.FinalizeUpgradeResponse{Effect: newEffect(req, counts{"upgrades_finalized": oneIf(wasPending)})}, nil
}

type cookieService struct {
	pb.UnsafeCookieServiceServer // a new method must not compile until written
	s                            *Server
}

func (c cookieService) RotateCookie(ctx context.Context, req *pb.RotateCookieRequest) (*pb.RotateCookieResponse, error) {
	changed, source, err := c.s.cfg.Cookie.Rotate(ctx, req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &pb.RotateCookieResponse{Effect: newEffect(req, counts{"cookies_changed": changed}), Source: source}, nil
}
