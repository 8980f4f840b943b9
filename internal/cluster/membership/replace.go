package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// NewDisk finds out whether this node has lost the data with which it was a member. Such a node knows nothing of its cluster.
// It learns of it because the members keep dialling its address for its previous id, or when it tries to join.
type NewDisk struct {
	cfg  *Config
	node *local.Node

	conflict   atomic.Pointer[conflict]
	isChecking atomic.Bool // askForConflict is running
}

// earlyConflictTime is how long after its start a node stops serving its clients when it learns that it has a new disk. Later, they
// may depend on it more than on the cluster that has appeared.
const earlyConflictTime = time.Minute

// conflict is the knowledge that a cluster has a member with this node's name and another disk. It lasts while this node is
// alone, and ends with the process.
type conflict struct {
	// address is that of a running member.
	address        string
	refusesClients bool
}

// ReplaceCommand returns the command that brings back a node with a new disk.
func ReplaceCommand(node string) string {
	return "mqadmin cluster replace node=" + human.ShellQuote(node)
}

func newDiskError(node string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, fmt.Sprintf("the cluster already has a member named %s that is not running, "+
		"and whose data the joining node does not have. If that member has lost its disk, run: %s", node, ReplaceCommand(node)))
}

// RefusesClients reports whether this node refuses clients, because it has lost the data with which it was a member of a cluster.
func (d *NewDisk) RefusesClients() bool {
	known := d.conflict.Load()
	return known != nil && known.refusesClients
}

func (d *NewDisk) isAlone() bool {
	return len(d.node.Meta.Members()) == 1 && !d.node.Meta.Stage().IsJoining()
}

// OnMistaken is called when another node has dialled this one for a member with another id.
func (d *NewDisk) OnMistaken(dialer peer.Identity) {
	isKnown := d.conflict.Load() != nil
	if isKnown || !d.isAlone() {
		return
	}
	if wasChecking := d.isChecking.Swap(true); wasChecking {
		return
	}
	d.node.Go(func() {
		defer d.isChecking.Store(false)
		d.askForConflict(dialer.Address)
		cadence.Sleep(d.node.Context(), time.Second) // the dialer may expect a node with another name, and never stop
	})
}

// askForConflict asks a node for its members. After an error, that node's next attempt to connect repeats the question.
func (d *NewDisk) askForConflict(address string) {
	ctx, cancel := context.WithTimeout(d.node.Context(), d.node.Port.StretchLimit(dialBackTimeout))
	defer cancel()
	conn, _, err := d.node.Port.DialAddress(ctx, address)
	if err != nil {
		return
	}
	defer conn.Close()
	other, err := clusterpb.NewClusterServiceClient(conn).Describe(ctx, &clusterpb.DescribeRequest{})
	if err == nil {
		d.noteConflict(other)
	}
}

// noteConflict records whether another cluster has this node's name for a member that is down.
func (d *NewDisk) noteConflict(other *clusterpb.DescribeResponse) {
	isFormerSelf := func(m *clusterpb.Member) bool {
		return m.GetName() == d.node.Name && m.GetId() != uint64(d.node.Self) && !m.GetRunning()
	}
	if d.RefusesClients() || !d.isAlone() || !slices.ContainsFunc(other.GetMembers(), isFormerSelf) {
		return
	}
	found := &conflict{address: other.GetSelf().GetAddress()}
	found.refusesClients = time.Since(d.node.Started) < earlyConflictTime || d.node.Meta.View().SessionCount() == 0
	d.conflict.Store(found)
	d.node.Log.Warn("this node is a member of a cluster, but has started without its data; if its disk is lost, run: "+ReplaceCommand(d.node.Name),
		"member", other.GetSelf().GetName(), "refuses_clients", found.refusesClients)
	if found.refusesClients {
		d.node.Go(func() { _ = d.cfg.Sessions.CloseAll(d.node.Context(), useAnotherServer, "") }) // fails only when this node stops
	}
}

// endConflict is called when this node is no longer alone.
func (d *NewDisk) endConflict() { d.conflict.Store(nil) }

// Replacer brings back a member with a new disk. A running member makes an ordinary removal or a forced recovery, and then asks
// the new node to join. The new node must be running, because its answer shows that the previous process is not merely cut off.
type Replacer struct {
	cfg      *Config
	node     *local.Node
	status   *Status
	newDisk  *NewDisk
	joiner   *Joiner
	remover  *Remover
	recovery *Recovery
}

// replacement is one run of Replace on a member.
type replacement struct {
	name, address string // of the new node
	// former is nil if the previous id is removed already.
	former *state.Member
	dryRun bool
	report func(step string)
}

// Replace brings back the named node, which is running with a new disk. It may be called on any member, or on that node.
func (r *Replacer) Replace(ctx context.Context, node string, dryRun bool, report func(step string)) (*pb.ReplaceResult, error) {
	target, err := findMember(r.node.Meta.Members(), node)
	switch {
	case err != nil && r.node.Meta.View().HasRemovedMember(node):
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, fmt.Sprintf("%s has already been removed; run this on that node: "+
			"mqadmin cluster join discovery-node=%s", node, r.node.Name))
	case err != nil:
		return nil, err
	case target.ID == r.node.Self && r.newDisk.conflict.Load() != nil:
		return r.askToReplace(ctx, dryRun, report)
	case target.ID == r.node.Self && r.newDisk.isAlone():
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, fmt.Sprintf("no cluster has asked for %s yet; "+
			"check that the other nodes are running and have the same cookie, or run the command on one of them", target.Name))
	case r.node.IsRunning(target.ID):
		return &pb.ReplaceResult{Node: target.Name, DryRun: dryRun}, nil
	}
	address, _ := r.node.Port.Address(target.ID)
	return r.replaceMember(ctx, replacement{name: target.Name, address: address, former: target, dryRun: dryRun, report: report})
}

func (r *Replacer) replaceMember(ctx context.Context, rep replacement) (*pb.ReplaceResult, error) {
	conn, err := r.dialNewNode(ctx, rep)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	result := &pb.ReplaceResult{Node: rep.name, Changed: true, DryRun: rep.dryRun}
	var risks []pb.Risk
	if rep.former != nil {
		risks, err = r.planReplacement(ctx, rep.former, result)
		if err != nil {
			return nil, err
		}
	}
	if rep.dryRun {
		return result, nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a caller that disconnects must not leave the node outside
	defer cancel()
	defer context.AfterFunc(r.node.Context(), cancel)()
	if rep.former != nil {
		if err := r.removeFormer(ctx, rep, risks); err != nil {
			return nil, err
		}
	}
	rep.report("Joining " + rep.name + " to the cluster")
	// Only the new node sees the progress of its join, so that node limits the call.
	if _, err := clusterpb.NewReplacementServiceClient(conn).Rejoin(ctx, &clusterpb.RejoinRequest{}); err != nil {
		return nil, fmt.Errorf("the previous disk of %s is given up, but the node could not join; run the command again on that node: %w",
			rep.name, local.FromStatus(rep.name, err))
	}
	ctx, stop := context.WithTimeout(ctx, 2*r.cfg.JoinTimeout)
	defer stop()
	cadence.Await(ctx, electionPoll, func() bool { // so that a script finds the node running
		return slices.ContainsFunc(r.node.Meta.Members(), func(m *state.Member) bool { return m.Name == rep.name && r.node.IsRunning(m.ID) })
	})
	if rep.former != nil {
		rep.report("Waiting until the second copy is passed on")
		result.Recovering = !r.node.Meta.Changes().Await(ctx, func() bool { _, isKept := r.node.Meta.Replica(rep.former.ID); return !isKept })
	}
	return result, nil
}

// dialNewNode fails unless a node with the name and another id is running, and is able to join.
func (r *Replacer) dialNewNode(ctx context.Context, rep replacement) (*grpc.ClientConn, error) {
	conn, remote, err := r.node.Port.DialAddress(ctx, rep.address)
	if errors.Is(err, peer.ErrCookie) || errors.Is(err, peer.ErrVersion) || errors.Is(err, peer.ErrCertificate) {
		return nil, fmt.Errorf("%s: %w", rep.name, err)
	}
	if err != nil {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("%s does not answer at %s (%v); start its broker with the same "+
			"configuration and an empty data directory, then run: %s", rep.name, rep.address, dialCause(err), ReplaceCommand(rep.name)))
	}
	switch {
	case remote.Name != rep.name:
		err = apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("the broker at %s is named %s; set nodename = %s there, and restart it",
			rep.address, remote.Name, rep.name))
	case rep.former != nil && remote.Node == rep.former.ID:
		err = apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, rep.name+" still has its data, so it must not be replaced; only its link is down")
	default:
		_, err = clusterpb.NewReplacementServiceClient(conn).Rejoin(ctx, &clusterpb.RejoinRequest{ValidateOnly: true})
		err = local.FromStatus(rep.name, err)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// planReplacement describes the second copy of a member in result, and returns the risks that its removal must accept.
func (r *Replacer) planReplacement(ctx context.Context, former *state.Member, result *pb.ReplaceResult) (risks []pb.Risk, err error) {
	if !r.node.ReachesMajority() {
		if err := checkDataNodeSurvives(r.node.Meta.Members(), r.node.IsRunning); err != nil {
			return nil, err
		}
		// A forced recovery would also give up the other members that are down, although their disks may be intact.
		others := slices.DeleteFunc(slices.Clone(r.node.Meta.Members()), func(m *state.Member) bool { return m.ID == former.ID || r.node.IsRunning(m.ID) })
		if len(others) > 0 {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, fmt.Sprintf("the cluster has no majority; first start %s. "+
				"If that is impossible, run: mqadmin cluster leave node=%s --accept-risk=quorum-loss", memberNames(others, 0), former.Name))
		}
		risks = []pb.Risk{pb.Risk_RISK_QUORUM_LOSS}
	}
	result.DurableSessions = uint64(r.node.CountDurableOn(former.ID))
	record, hasCopy := r.node.Meta.Replica(former.ID)
	switch {
	case former.Witness:
		result.Witness, result.Loss = true, pb.ReplaceLoss_REPLACE_LOSS_NONE
		return risks, nil
	case !hasCopy:
		result.Loss = pb.ReplaceLoss_REPLACE_LOSS_ALL
		return risks, nil
	case !r.node.IsRunning(record.Holder):
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("%s, which holds the second copy of %s, is down; start it first. "+
			"If it is lost too, run: mqadmin cluster remove node=%[2]s", r.node.NameOf(record.Holder), former.Name))
	case record.Behind:
		result.Loss = pb.ReplaceLoss_REPLACE_LOSS_COPY_BEHIND
	case record.IsExact():
		result.Loss = pb.ReplaceLoss_REPLACE_LOSS_NONE
	default:
		result.Loss = pb.ReplaceLoss_REPLACE_LOSS_IF_CUT_OFF
	}
	result.CopyHolder, result.Recovered = r.node.NameOf(record.Holder), r.countCopy(ctx, record)
	return risks, nil
}

// countCopy returns nil if the holder cannot count. The figures only inform, so that does not stop a replacement.
func (r *Replacer) countCopy(ctx context.Context, record state.Replica) *pb.CopyContents {
	var counts *clusterpb.CountCopyResponse
	var err error
	if record.Holder == r.node.Self {
		counts, err = r.cfg.Copies.CountCopy(record.Node)
	} else {
		client := clusterpb.NewReplacementServiceClient(r.node.ConnTo(record.Holder))
		counts, err = client.CountCopy(ctx, &clusterpb.CountCopyRequest{Node: uint64(record.Node)})
	}
	if err != nil {
		r.node.Log.Warn("could not count the messages in a second copy", "node", r.node.NameOf(record.Node), "error", err)
		return nil
	}
	return &pb.CopyContents{Messages: counts.GetMessages(), Jobs: counts.GetJobs(), DeadLetters: counts.GetDeadLetters()}
}

// progressInterval is the time between two reports about the sessions of a replaced member.
const progressInterval = 5 * time.Second

// removeFormer removes the previous id of the new node, and moves its sessions.
func (r *Replacer) removeFormer(ctx context.Context, rep replacement, risks []pb.Risk) error {
	rep.report("Giving up the previous disk of " + rep.name)
	leave := &pb.LeaveClusterRequest{
		Node: rep.former.ID.String(), SummaryInterval: durationpb.New(progressInterval), Timeout: durationpb.New(r.cfg.JoinTimeout),
	}
	progress := func(p *pb.LeaveProgress) {
		if p.GetQueuesDone() > 0 {
			rep.report(fmt.Sprintf("Recovered %d of %d durable sessions", p.GetQueuesDone(), p.GetQueuesTotal()))
		}
	}
	if slices.Contains(risks, pb.Risk_RISK_QUORUM_LOSS) {
		return r.recovery.startRecovery(ctx, leave, progress)
	}
	return r.remover.removeUnreachable(ctx, rep.former, leave, true, progress) // the copies that it stored were lost with its disk
}

// askToReplace runs Replace for this node on the member that has reported its name conflict.
func (r *Replacer) askToReplace(ctx context.Context, dryRun bool, report func(step string)) (result *pb.ReplaceResult, err error) {
	known := r.newDisk.conflict.Load()
	if known == nil { // it has joined just now
		return &pb.ReplaceResult{Node: r.node.Name, DryRun: dryRun}, nil
	}
	conn, member, err := r.node.Port.DialAddress(ctx, known.address)
	if err != nil {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN,
			fmt.Sprintf("the member at %s does not answer (%v); start it, or run the command on another member", known.address, dialCause(err)))
	}
	defer conn.Close()
	stream, err := clusterpb.NewReplacementServiceClient(conn).Replace(ctx, &clusterpb.ReplaceRequest{DryRun: dryRun})
	for err == nil {
		var resp *clusterpb.ReplaceResponse
		resp, err = stream.Recv()
		if err != nil {
			break
		}
		event := &pb.ReplaceNodeResponse{}
		err = proto.Unmarshal(resp.GetEvent(), event)
		if event.GetStep() != "" {
			report(event.GetStep())
		}
		result = event.GetResult()
	}
	if errors.Is(err, io.EOF) {
		return result, nil
	}
	return nil, local.FromStatus(member.Name, err)
}

// checkRejoin fails if this node cannot join the cluster of a member that is about to replace it.
func (r *Replacer) checkRejoin(member peer.Identity) error {
	members := r.node.Meta.Members()
	if len(members) > 1 && r.node.Port.Identity().Cluster != member.Cluster {
		return apierror.New(pb.ErrorReason_ERROR_REASON_HAS_MEMBERS,
			fmt.Sprintf("%s is in another cluster, with %s", r.node.Name, memberNames(members, r.node.Self)))
	}
	return nil
}

// rejoin joins the cluster of a member that has removed this node's previous id.
func (r *Replacer) rejoin(ctx context.Context, member peer.Identity) error {
	ctx, cancel := r.joiner.limitJoin(ctx, 2*r.cfg.JoinTimeout)
	defer cancel()
	name, _, _ := strings.Cut(member.Name, "@")
	for {
		_, err := r.joiner.Join(ctx, name+"@"+member.Address, func(pb.JoinPhase, string) {})
		reason := apierror.ReasonOf(err) // with cluster.seeds, this node also joins by itself
		if err == nil || reason == pb.ErrorReason_ERROR_REASON_ALREADY_MEMBER {
			cadence.Await(ctx, electionPoll, func() bool { return !r.status.IsSeeking() })
			return nil
		}
		if reason != pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING || !cadence.Sleep(ctx, electionPoll) {
			return err
		}
	}
}
