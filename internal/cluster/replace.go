package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// This file brings back a member with a new disk. A running member makes an ordinary removal or a forced recovery, and then asks
// the new node to join. The new node must be running, because its answer shows that the previous process is not merely cut off.

// replacement is one run of Replace on a member.
type replacement struct {
	name, address string // of the new node
	// former is nil if the previous id is removed already.
	former *state.Member
	dryRun bool
	report func(step string)
}

// Replace brings back the named node, which is running with a new disk. It may be called on any member, or on that node.
func (c *Cluster) Replace(ctx context.Context, node string, dryRun bool, report func(step string)) (*pb.ReplaceResult, error) {
	target, err := findMember(c.cfg.Meta.Members(), node)
	switch {
	case err != nil && c.cfg.Meta.View().HasRemovedMember(node):
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, fmt.Sprintf("%s has already been removed; run this on that node: "+
			"mqadmin cluster join discovery-node=%s", node, c.cfg.Name))
	case err != nil:
		return nil, err
	case target.ID == c.cfg.Self && c.newDisk.claim.Load() != nil:
		return c.askToReplace(ctx, dryRun, report)
	case target.ID == c.cfg.Self && c.isAlone():
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, fmt.Sprintf("no cluster has asked for %s yet; "+
			"check that the other nodes are running and have the same cookie, or run the command on one of them", target.Name))
	case c.node.IsRunning(target.ID):
		return &pb.ReplaceResult{Node: target.Name, DryRun: dryRun}, nil
	}
	address, _ := c.cfg.Port.Address(target.ID)
	return c.replaceMember(ctx, replacement{name: target.Name, address: address, former: target, dryRun: dryRun, report: report})
}

func (c *Cluster) replaceMember(ctx context.Context, r replacement) (*pb.ReplaceResult, error) {
	conn, err := c.dialNewNode(ctx, r)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	result := &pb.ReplaceResult{Node: r.name, Changed: true, DryRun: r.dryRun}
	var risks []pb.Risk
	if r.former != nil {
		if risks, err = c.planReplacement(ctx, r.former, result); err != nil {
			return nil, err
		}
	}
	if r.dryRun {
		return result, nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a caller that disconnects must not leave the node outside
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	if r.former != nil {
		if err := c.removeFormer(ctx, r, risks); err != nil {
			return nil, err
		}
	}
	r.report("Joining " + r.name + " to the cluster")
	ctx, stop := context.WithTimeout(ctx, 2*c.cfg.JoinTimeout)
	defer stop()
	if _, err := clusterpb.NewReplacementServiceClient(conn).Rejoin(ctx, &clusterpb.RejoinRequest{}); err != nil {
		return nil, fmt.Errorf("the previous disk of %s is given up, but the node could not join; run the command again on that node: %w",
			r.name, local.FromStatus(r.name, err))
	}
	cadence.Await(ctx, electionPoll, func() bool { // so that a script finds the node running
		return slices.ContainsFunc(c.cfg.Meta.Members(), func(m *state.Member) bool { return m.Name == r.name && c.node.IsRunning(m.ID) })
	})
	if r.former != nil {
		r.report("Waiting until the second copy is passed on")
		result.Recovering = !cadence.Await(ctx, electionPoll, func() bool { _, isKept := c.cfg.Meta.Replica(r.former.ID); return !isKept })
	}
	return result, nil
}

// dialNewNode fails unless a node with the name and another id is running, and is able to join.
func (c *Cluster) dialNewNode(ctx context.Context, r replacement) (*grpc.ClientConn, error) {
	conn, remote, err := c.cfg.Port.DialAddress(ctx, r.address)
	if errors.Is(err, peer.ErrCookie) || errors.Is(err, peer.ErrVersion) || errors.Is(err, peer.ErrCertificate) {
		return nil, fmt.Errorf("%s: %w", r.name, err)
	}
	if err != nil {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("%s does not answer at %s (%v); start its broker with the same "+
			"configuration and an empty data directory, then run: %s", r.name, r.address, dialCause(err), ReplaceCommand(r.name)))
	}
	switch {
	case remote.Name != r.name:
		err = apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("the broker at %s is named %s; set nodename = %s there, and restart it",
			r.address, remote.Name, r.name))
	case r.former != nil && remote.Node == r.former.ID:
		err = apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, r.name+" still has its data, so it must not be replaced; only its link is down")
	default:
		_, err = clusterpb.NewReplacementServiceClient(conn).Rejoin(ctx, &clusterpb.RejoinRequest{ValidateOnly: true})
		err = explainReplaceError(r.name, err)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func explainReplaceError(node string, err error) error {
	if status.Code(err) == codes.Unimplemented && apierror.FromStatus(status.Convert(err)) == nil {
		return apierror.New(pb.ErrorReason_ERROR_REASON_VERSION_MISMATCH, node+" runs a version without cluster replace; upgrade it first")
	}
	return local.FromStatus(node, err)
}

// planReplacement describes the second copy of a member in result, and returns the risks that its removal must accept.
func (c *Cluster) planReplacement(ctx context.Context, former *state.Member, result *pb.ReplaceResult) (risks []pb.Risk, err error) {
	if !c.node.ReachesMajority() {
		// A forced recovery would also give up the other members that are down, although their disks may be intact.
		others := slices.DeleteFunc(slices.Clone(c.cfg.Meta.Members()), func(m *state.Member) bool { return m.ID == former.ID || c.node.IsRunning(m.ID) })
		if len(others) > 0 {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NO_QUORUM, fmt.Sprintf("the cluster has no majority; first start %s. "+
				"If that is impossible, run: mqadmin cluster leave node=%s --accept-risk=quorum-loss", memberNames(others, 0), former.Name))
		}
		risks = []pb.Risk{pb.Risk_RISK_QUORUM_LOSS}
	}
	result.DurableSessions = uint64(c.node.CountDurableOn(former.ID))
	record, hasCopy := c.cfg.Meta.Replica(former.ID)
	switch {
	case !hasCopy:
		result.Loss = pb.ReplaceLoss_REPLACE_LOSS_ALL
		return risks, nil
	case !c.node.IsRunning(record.Holder):
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("%s, which holds the second copy of %s, is down; start it first. "+
			"If it is lost too, run: mqadmin cluster remove node=%[2]s", c.node.NameOf(record.Holder), former.Name))
	case record.Behind:
		result.Loss = pb.ReplaceLoss_REPLACE_LOSS_COPY_BEHIND
	case record.IsExact():
		result.Loss = pb.ReplaceLoss_REPLACE_LOSS_NONE
	default:
		result.Loss = pb.ReplaceLoss_REPLACE_LOSS_IF_CUT_OFF
	}
	result.CopyHolder, result.Recovered = c.node.NameOf(record.Holder), c.countCopy(ctx, record)
	return risks, nil
}

// countCopy returns nil if the holder cannot count. The figures only inform, so that does not stop a replacement.
func (c *Cluster) countCopy(ctx context.Context, record state.Replica) *pb.CopyContents {
	var counts *clusterpb.CountCopyResponse
	var err error
	if record.Holder == c.cfg.Self {
		counts, err = c.cfg.CountCopy(record.Node)
	} else {
		client := clusterpb.NewReplacementServiceClient(c.node.ConnTo(record.Holder))
		counts, err = client.CountCopy(ctx, &clusterpb.CountCopyRequest{Node: uint64(record.Node)})
	}
	if err != nil {
		c.log.Warn("could not count the messages in a second copy", "node", c.node.NameOf(record.Node), "error", err)
		return nil
	}
	return &pb.CopyContents{Messages: counts.GetMessages(), Jobs: counts.GetJobs(), DeadLetters: counts.GetDeadLetters()}
}

// progressInterval is the time between two reports about the sessions of a replaced member.
const progressInterval = 5 * time.Second

// removeFormer removes the previous id of the new node, and moves its sessions.
func (c *Cluster) removeFormer(ctx context.Context, r replacement, risks []pb.Risk) error {
	r.report("Giving up the previous disk of " + r.name)
	leave := &pb.LeaveClusterRequest{
		Node: r.former.ID.String(), SummaryInterval: durationpb.New(progressInterval), Timeout: durationpb.New(c.cfg.JoinTimeout),
	}
	progress := func(p *pb.LeaveProgress) {
		if p.GetQueuesDone() > 0 {
			r.report(fmt.Sprintf("Recovered %d of %d durable sessions", p.GetQueuesDone(), p.GetQueuesTotal()))
		}
	}
	if slices.Contains(risks, pb.Risk_RISK_QUORUM_LOSS) {
		return c.startRecovery(ctx, leave, progress)
	}
	return c.removeUnreachable(ctx, r.former, leave, true, progress) // the copies that it held were lost with its disk
}

// askToReplace runs Replace for this node on the member that has claimed it.
func (c *Cluster) askToReplace(ctx context.Context, dryRun bool, report func(step string)) (result *pb.ReplaceResult, err error) {
	known := c.newDisk.claim.Load()
	if known == nil { // it has joined just now
		return &pb.ReplaceResult{Node: c.cfg.Name, DryRun: dryRun}, nil
	}
	conn, member, err := c.cfg.Port.DialAddress(ctx, known.address)
	if err != nil {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN,
			fmt.Sprintf("the member at %s does not answer (%v); start it, or run the command on another member", known.address, dialCause(err)))
	}
	defer conn.Close()
	stream, err := clusterpb.NewReplacementServiceClient(conn).Replace(ctx, &clusterpb.ReplaceRequest{DryRun: dryRun})
	for err == nil {
		var resp *clusterpb.ReplaceResponse
		if resp, err = stream.Recv(); err != nil {
			break
		}
		event := &pb.ReplaceNodeResponse{}
		if err = proto.Unmarshal(resp.GetEvent(), event); event.GetStep() != "" {
			report(event.GetStep())
		}
		result = event.GetResult()
	}
	if errors.Is(err, io.EOF) {
		return result, nil
	}
	return nil, explainReplaceError(member.Name, err)
}

// replacementService answers the calls of a replacement.
type replacementService struct {
	clusterpb.UnsafeReplacementServiceServer // a new method must not compile until written
	c                                        *Cluster
}

// Replace replaces the member with the caller's name by the caller.
func (s replacementService) Replace(req *clusterpb.ReplaceRequest, stream grpc.ServerStreamingServer[clusterpb.ReplaceResponse]) error {
	node := local.Caller(stream.Context())
	send := func(event *pb.ReplaceNodeResponse) error {
		encoded, err := proto.Marshal(event)
		if err != nil {
			return err
		}
		return stream.Send(&clusterpb.ReplaceResponse{Event: encoded})
	}
	r := replacement{name: node.Name, address: node.Address, former: s.c.findSameName(node.Name, node.Node), dryRun: req.GetDryRun()}
	r.report = func(step string) { _ = send(&pb.ReplaceNodeResponse{Event: &pb.ReplaceNodeResponse_Step{Step: step}}) }
	if r.former != nil && s.c.node.IsRunning(r.former.ID) {
		return local.ToStatus(apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, "another node named "+node.Name+" is running in the cluster"))
	}
	result, err := s.c.replaceMember(stream.Context(), r)
	if err != nil {
		return local.ToStatus(err)
	}
	return send(&pb.ReplaceNodeResponse{Event: &pb.ReplaceNodeResponse_Result{Result: result}})
}

// CountCopy counts the messages in a replica that this node holds.
func (s replacementService) CountCopy(ctx context.Context, req *clusterpb.CountCopyRequest) (*clusterpb.CountCopyResponse, error) {
	if _, err := s.c.node.CheckCaller(ctx); err != nil {
		return nil, err
	}
	return s.c.cfg.CountCopy(message.NodeID(req.GetNode()))
}
