package meta

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A member must not start with a shortened log: its vote could then elect a leader that lacks committed entries. So it copies a log
// that has all of them before Raft starts. That is the log of the leader, or the latest one among enough voters to include one of every majority.

// fetchBytes is the size of the batches in which fetched entries are written.
const fetchBytes = 1 << 20

// logSource is a member that has described its log.
type logSource struct {
	*metapb.DescribeLogResponse
	address string
	client  metapb.RepairClient
}

func (s logSource) last() Position { return Position{s.GetLastTerm(), s.GetLastIndex()} }

// chooseSource returns a member with all committed entries, if the answers prove that there is one.
func chooseSource(self message.NodeID, answers map[message.NodeID]logSource) (best logSource, ok bool) {
	if len(answers) == 0 {
		return best, false
	}
	best = slices.MaxFunc(slices.Collect(maps.Values(answers)), func(a, b logSource) int { return a.last().Compare(b.last()) })
	silent, isOnlyVoter := 0, slices.Equal(best.GetVoters(), []uint64{uint64(self)})
	for _, id := range best.GetVoters() {
		a, hasAnswered := answers[message.NodeID(id)]
		if a.GetLeads() && a.GetCurrentTerm() >= best.GetCurrentTerm() {
			return a, true
		}
		if !hasAnswered {
			silent++
		}
	}
	return best, len(best.GetVoters()) > 0 && (2*silent <= len(best.GetVoters()) || isOnlyVoter)
}

func (r *Repair) fetchLog(ctx context.Context, addresses []string, d *newDirectory) error {
	answers, term, failures := map[message.NodeID]logSource{}, uint64(0), []error{ErrNoSource}
	for _, address := range addresses {
		if _, ok := chooseSource(r.Self.ID, answers); ok || address == r.Self.Address {
			continue
		}
		conn, node, err := r.Dial(ctx, address)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		defer conn.Close()
		s := logSource{address: address, client: metapb.NewRepairClient(conn)}
		s.DescribeLogResponse, err = s.client.DescribeLog(ctx, &metapb.DescribeLogRequest{})
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %s", address, status.Convert(err).Message()))
			continue
		}
		answers[node], term = s, max(term, s.GetCurrentTerm())
	}
	source, ok := chooseSource(r.Self.ID, answers)
	if !ok {
		return errors.Join(failures...)
	}
	in := &logReceiver{d: d, term: term}
	if err := in.receiveAll(ctx, source); err != nil {
		return err
	}
	r.Logger.Warn("the metadata was repaired from another member, and nothing was lost", "address", source.address)
	return d.writeTerm(in.term)
}

// logReceiver writes the responses of FetchLog to a directory.
type logReceiver struct {
	d       *newDirectory
	term    uint64 // the highest one
	sink    raft.SnapshotSink
	entries []*raft.Log // not written yet
	bytes   int         // of entries
}

func (in *logReceiver) receiveAll(ctx context.Context, source logSource) (err error) {
	defer func() {
		if in.sink != nil && err == nil {
			err = in.sink.Close()
		} else if in.sink != nil {
			err = errors.Join(err, in.sink.Cancel())
		}
	}()
	stream, err := source.client.FetchLog(ctx, &metapb.FetchLogRequest{})
	for err == nil {
		var resp *metapb.FetchLogResponse
		resp, err = stream.Recv()
		if err != nil {
			break
		}
		if err := in.writePart(resp); err != nil {
			return err
		}
	}
	if !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %s: %w", ErrNoSource, source.address, err)
	}
	return in.d.log.StoreLogs(in.entries)
}

func (in *logReceiver) writePart(resp *metapb.FetchLogResponse) (err error) {
	s, e := resp.GetSnapshot(), resp.GetEntry()
	in.term = max(in.term, s.GetTerm(), e.GetTerm())
	switch {
	case s != nil:
		in.sink, err = in.d.createSnapshot(Position{s.GetTerm(), s.GetIndex()}, raft.DecodeConfiguration(s.GetConfiguration()), s.GetConfigurationIndex())
	case e != nil:
		in.entries = append(in.entries, &raft.Log{
			Index: e.GetIndex(), Term: e.GetTerm(), Type: raft.LogType(e.GetType()), Data: e.GetData(), Extensions: e.GetExtensions(),
		})
		in.bytes += len(e.GetData())
		if in.bytes > fetchBytes {
			err = in.d.log.StoreLogs(in.entries)
			in.entries, in.bytes = nil, 0
		}
	case in.sink == nil:
		err = errors.New("the member has sent data without a snapshot")
	default:
		_, err = in.sink.Write(resp.GetData())
	}
	return err
}

// repairService gives the log to other members.
type repairService struct {
	metapb.UnsafeRepairServer
	store *Store
}

// findRaftNode returns the Raft instance if the caller is a member. It uses the view, because without a leader nothing may be committed yet.
func (g repairService) findRaftNode(ctx context.Context) (*raftNode, error) {
	s := g.store
	if s.cfg.Caller != nil {
		id, _ := s.cfg.Caller(ctx)
		if _, ok := s.Member(id); !ok {
			return nil, status.Errorf(codes.PermissionDenied, "node %s is not a member of this cluster", id)
		}
	}
	n := s.currentRaftNode()
	if n == nil || s.Stage().IsCopying() || s.Stage().IsGivenUp() {
		return nil, status.Error(codes.Unavailable, "the node is changing its cluster")
	}
	return n, nil
}

func (g repairService) DescribeLog(ctx context.Context, _ *metapb.DescribeLogRequest) (*metapb.DescribeLogResponse, error) {
	n, err := g.findRaftNode(ctx)
	if err != nil {
		return nil, err
	}
	st, last := g.store.Status(), g.store.LastEntry()
	resp := &metapb.DescribeLogResponse{CurrentTerm: n.raft.CurrentTerm(), LastTerm: last.Term, LastIndex: last.Index}
	resp.Leads = st.Leads && n.awaitFutureWithin(ctx, n.raft.VerifyLeader()) == nil
	for _, id := range st.Voters {
		resp.Voters = append(resp.Voters, uint64(id))
	}
	return resp, nil
}

func (g repairService) FetchLog(_ *metapb.FetchLogRequest, stream metapb.Repair_FetchLogServer) error {
	n, err := g.findRaftNode(stream.Context())
	if err != nil {
		return err
	}
	covered, err := n.sendSnapshot(stream)
	last := n.positionAt(n.raft.LastIndex())
	for index := covered + 1; err == nil && index <= last.Index; index++ {
		var e raft.Log
		if err = n.log.GetLog(index, &e); err == nil {
			err = stream.Send(&metapb.FetchLogResponse{Part: &metapb.FetchLogResponse_Entry_{Entry: &metapb.FetchLogResponse_Entry{
				Index: index, Term: e.Term, Type: uint32(e.Type), Data: e.Data, Extensions: e.Extensions,
			}}})
		}
	}
	if err == nil && n.positionAt(last.Index) != last {
		return status.Error(codes.Aborted, "the log has changed during the transfer")
	}
	return err
}

// sendSnapshot returns the index of the snapshot, or 0 if there is none.
func (n *raftNode) sendSnapshot(stream metapb.Repair_FetchLogServer) (uint64, error) {
	inv := readInventory(n.store.cfg.Disk.FS(), n.store.path(raftDir))
	list, err := n.snaps.List()
	if err != nil || len(list) == 0 {
		return 0, err
	}
	if err := verifySnapshot(n.snaps, list[0], inv); err != nil {
		return 0, err
	}
	m, r, err := n.snaps.Open(list[0].ID)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	err = stream.Send(&metapb.FetchLogResponse{Part: &metapb.FetchLogResponse_Snapshot_{Snapshot: &metapb.FetchLogResponse_Snapshot{
		Index: m.Index, Term: m.Term, Configuration: raft.EncodeConfiguration(m.Configuration), ConfigurationIndex: m.ConfigurationIndex,
	}}})
	if err == nil {
		_, err = io.Copy(snapshotSender{stream}, r)
	}
	return m.Index, err
}

type snapshotSender struct{ stream metapb.Repair_FetchLogServer }

func (w snapshotSender) Write(p []byte) (int, error) {
	return len(p), w.stream.Send(&metapb.FetchLogResponse{Part: &metapb.FetchLogResponse_Data{Data: bytes.Clone(p)}})
}
