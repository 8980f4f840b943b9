package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Recovery recovers a cluster that has lost the majority of its members for good.
type Recovery struct {
	cfg        *Config
	node       *local.Node
	status     *Status
	links      *Links
	remover    *Remover
	separation *separation
}

// reachTimeout is how long a member may take to answer before it counts as unreachable.
const reachTimeout = 800 * time.Millisecond

// noticeTimeout bounds the wait for a leader to notice that it has lost its majority: longer than
// its lease lasts on a busy machine.
const noticeTimeout = 5 * time.Second

// PlanRecovery returns the effect of a forced removal of a member, or an error with the reason why
// no recovery is possible or needed.
func (r *Recovery) PlanRecovery(ctx context.Context, name string) (*pb.PlanRecoveryResponse, error) {
	gone, remaining, err := r.findLost(ctx, name, nil)
	if err != nil {
		return nil, err
	}
	p := &pb.PlanRecoveryResponse{}
	voters, lost := r.node.Meta.Status().Voters, 0
	for _, m := range remaining {
		p.Members = append(p.Members, m.Name)
	}
	for _, m := range gone {
		l := &pb.LostMember{Node: m.Name, Sessions: int64(r.node.CountDurableOn(m.ID))}
		if link := r.links.StateOf(m.ID); !link.IsUp {
			l.LastContact = timestamp(link.Since)
		}
		p.Lost = append(p.Lost, l)
		if slices.Contains(voters, m.ID) {
			lost++
		}
	}
	p.Complete = lost <= len(voters)/2 // a committed change is on the disks of a majority
	return p, nil
}

// findLost returns the members that a recovery without the named one gives up, and those that remain,
// ordered by name. reported has the members that the node which relays the request knows.
func (r *Recovery) findLost(ctx context.Context, name string, reported []*clusterpb.Member) (gone, remaining []*state.Member, err error) {
	members := sortMembers(slices.Concat(r.node.Meta.Members(), r.selectUnapplied(reported)))
	target, err := findMember(members, name)
	if err != nil {
		return nil, nil, err
	}
	up, later := r.probeMembers(ctx, members)
	if later != "" {
		return nil, nil, notNeeded("node %s has already recovered the cluster without the lost members, and this node is about to "+
			"join the recovered cluster; see mqadmin cluster show", later)
	}
	if up[target.ID] {
		return nil, nil, notNeeded("%s is running and reachable, so there is no need to force its removal; to remove it: mqadmin cluster leave node=%s -k",
			target.Name, target.Name)
	}
	majority := r.node.HasMajority(r.node.Meta.Status().Voters, func(id message.NodeID) bool { return up[id] })
	if majority || !r.awaitQuorumLost(ctx) {
		return nil, nil, notNeeded("a majority of the members is reachable and can agree on the removal, so there is no need to force it; "+
			"run: mqadmin cluster leave node=%s -k", target.Name)
	}
	if err := checkDataNodeSurvives(members, func(id message.NodeID) bool { return up[id] }); err != nil {
		return nil, nil, err
	}
	for _, m := range members {
		if up[m.ID] {
			remaining = append(remaining, m)
		} else {
			gone = append(gone, m)
		}
	}
	return gone, remaining, nil
}

// selectUnapplied returns the members whose join this node has in its log, but cannot apply without a leader.
func (r *Recovery) selectUnapplied(reported []*clusterpb.Member) (members []*state.Member) {
	for _, m := range peerMembers(reported) {
		if !r.node.Meta.IsMember(m.ID) && !r.node.Meta.WasMember(m.ID) {
			members = append(members, &state.Member{ID: m.ID, Name: m.Name, Address: m.Address})
		}
	}
	return members
}

// awaitQuorumLost gives a leader the time to notice that it has lost its majority, and reports whether there is none.
func (r *Recovery) awaitQuorumLost(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	return r.node.Meta.Changes().Await(ctx, func() bool { return !r.node.Meta.Status().Quorum })
}

// notNeeded is the refusal of a recovery.
func notNeeded(format string, args ...any) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NOTHING_TO_FORCE, fmt.Sprintf(format, args...))
}

// probeMembers connects to every member, because a link may have failed just now. later is a
// member of a later generation than this node, if there is one.
func (r *Recovery) probeMembers(ctx context.Context, members []*state.Member) (up map[message.NodeID]bool, later string) {
	ctx, cancel := context.WithTimeout(ctx, r.node.Port.StretchLimit(reachTimeout))
	defer cancel()
	_, own := r.node.Meta.View().Cluster()
	up = map[message.NodeID]bool{r.node.Self: true}
	var mu sync.Mutex // guards up, later
	var wg sync.WaitGroup
	for _, m := range members {
		if m.ID == r.node.Self {
			continue
		}
		address, ok := r.node.Port.Address(m.ID)
		if !ok {
			address = m.Address
		}
		wg.Go(func() {
			remote, err := r.node.Port.Greet(ctx, address)
			answers := err == nil && remote.Node == m.ID
			mu.Lock()
			defer mu.Unlock()
			up[m.ID] = answers || r.node.Port.IsUp(m.ID)
			if answers && remote.Generation.Number > own.Number {
				later = m.Name
			}
		})
	}
	wg.Wait()
	return up, later
}

// startRecovery recovers the cluster without its unreachable members. It runs on the member with
// the most recent metadata, wherever the operator has requested it, so that two requests cannot
// create two clusters.
func (r *Recovery) startRecovery(ctx context.Context, req *pb.LeaveClusterRequest, progress func(*pb.LeaveProgress)) error {
	if err := r.status.beginChange(); err != nil {
		return err
	}
	defer r.status.endChange()
	_, remaining, err := r.findLost(ctx, req.GetNode(), nil)
	if err != nil {
		return err
	}
	first, err := r.findMostRecent(ctx, remaining)
	if err != nil {
		return err
	}
	order := &clusterpb.RecoverRequest{Node: req.GetNode(), IntervalMs: milliseconds(req.GetSummaryInterval()), Members: describeMembers(r.node)}
	if first == r.node.Self {
		return r.recoverHere(ctx, order, progress)
	}
	_, before := r.node.Meta.View().Cluster()
	stream, err := r.node.ClientOf(first).Recover(ctx, order)
	if err != nil {
		return fmt.Errorf("could not ask node %s to recover the cluster: %w", r.node.NameOf(first), err)
	}
	err = relayProgress(r.node.NameOf(first), stream, progress)
	if apierror.ReasonOf(err) == pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE && r.awaitRecovery(ctx, before) {
		return nil
	}
	return err
}

// awaitRecovery reports whether another node has completed a recovery. The call to that node ends with their link, which is down until
// this node has joined the new generation.
func (r *Recovery) awaitRecovery(ctx context.Context, before message.Generation) bool {
	joining, cancel := context.WithTimeout(ctx, r.node.Port.StretchLimit(followTimeout))
	defer cancel()
	hasJoined := func() bool {
		_, now := r.node.Meta.View().Cluster()
		return now.Number > before.Number && r.node.Meta.Status().Quorum
	}
	if !r.node.Meta.Changes().Await(joining, hasJoined) {
		return false
	}
	hasEnded := func() bool { return !hasJoined() || len(r.cfg.Mover.ListUnowned()) == 0 }
	return cadence.Await(ctx, electionPoll, hasEnded) && hasJoined()
}

// followTimeout is how long a member may take to join the cluster that another one has recovered.
const followTimeout = 15 * time.Second

// findMostRecent returns the member with the longest log.
func (r *Recovery) findMostRecent(ctx context.Context, members []*state.Member) (message.NodeID, error) {
	best, end := r.node.Self, r.node.Meta.LastEntry()
	for _, m := range members {
		if m.ID == r.node.Self {
			continue
		}
		resp, err := askStanding(ctx, r.node, r.node.ClientOf(m.ID))
		if err != nil {
			return 0, fmt.Errorf("could not get the position of the metadata log from node %s: %w", m.Name, local.FromStatus(m.Name, err))
		}
		// The standing refers to the generation with which this node has connected, which may be an earlier one.
		if _, own := r.node.Meta.View().Cluster(); own != (message.Generation{Number: resp.GetGeneration(), Random: resp.GetGenerationId()}) {
			return 0, notNeeded("node %s has already recovered the cluster, and this node is about to join the recovered cluster; "+
				"see mqadmin cluster show", m.Name)
		}
		theirs := meta.Position{Term: resp.GetLast().GetTerm(), Index: resp.GetLast().GetIndex()}
		if cmp.Or(theirs.Compare(end), cmp.Compare(best, m.ID)) > 0 { // of equal logs, the lowest id wins
			best, end = m.ID, theirs
		}
	}
	return best, nil
}

// recoverHere begins a new generation without the unreachable members and distributes their
// durable sessions to the remaining ones. The caller has called beginChange.
func (r *Recovery) recoverHere(ctx context.Context, req *clusterpb.RecoverRequest, progress func(*pb.LeaveProgress)) error {
	ids, err := r.beginGeneration(ctx, req, progress)
	if err != nil {
		return err
	}
	if len(r.node.Meta.DataNodes()) == 0 { // Remover.ReassignUnowned moves the sessions when a data node has joined
		return nil
	}
	interval := time.Duration(req.GetIntervalMs()) * time.Millisecond
	// A recovery has to finish even if the caller disconnects.
	return r.cfg.Mover.Reassign(context.WithoutCancel(ctx), r.cfg.Mover.ListUnowned(ids...), interval, progress)
}

// beginGeneration returns the members that it has given up. The remaining ones follow when it has returned.
func (r *Recovery) beginGeneration(ctx context.Context, req *clusterpb.RecoverRequest, progress func(*pb.LeaveProgress)) (ids []message.NodeID, err error) {
	r.separation.isRecovering.Store(true)
	defer r.separation.isRecovering.Store(false)
	gone, _, err := r.findLost(ctx, req.GetNode(), req.GetMembers())
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range gone {
		names, ids = append(names, m.Name), append(ids, m.ID)
	}
	progress(&pb.LeaveProgress{
		Phase: pb.LeavePhase_LEAVE_PHASE_REMOVE,
		Text:  fmt.Sprintf("%s cannot be reached; recovering the cluster with the remaining members", strings.Join(names, ", ")),
	})
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoverTimeout)
	defer cancel()
	g, err := r.node.Meta.Recover(limited, ids)
	if err != nil {
		return nil, fmt.Errorf("could not recover the cluster without a majority: %w", err)
	}
	r.node.Log.Warn("the cluster was recovered without a majority of its members", "generation", g.Number, "members", memberNames(r.node.Meta.Members(), 0))
	r.links.Refresh()
	for _, m := range gone {
		r.remover.RecordLostQueues(m.ID, m.Name)
	}
	return ids, nil
}

// recoverTimeout limits the start of a new generation, which takes as long as loading the metadata
// when the node starts.
const recoverTimeout = time.Minute
