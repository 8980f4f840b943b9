package state

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestOneReplicaMovesAtATime(t *testing.T) {
	m := NewMachine(t)
	put := func(r Replica, wantErr error) {
		t.Helper()
		m.index++
		result, err := m.state.Apply(m.index, m.maker.from(uint64(r.Node), NewCommand(&metapb.PutReplica{Replica: ReplicaToPB(r)})))
		if err != nil || !errors.Is(result.Err, wantErr) {
			t.Fatalf("%+v: %v, %v", r, result.Err, err)
		}
		m.Restart()
	}
	put(Replica{Node: 1, Holder: 2, Log: 4}, nil)
	put(Replica{Node: 1, Holder: 3, Log: 5}, ErrSuperseded) // it is not the next holder
	put(Replica{Node: 1, Holder: 2, Log: 4, NextHolder: 3, NextHolderLog: 5}, nil)
	put(Replica{Node: 2, Holder: 1, Log: 8, NextHolder: 3, NextHolderLog: 9}, ErrSuperseded)
	put(Replica{Node: 1, Holder: 3, Log: 5}, nil)
	put(Replica{Node: 1, Holder: 2, Log: 4}, ErrSuperseded) // the former holder may have deleted its replica
	put(Replica{Node: 2, Holder: 1, Log: 8, NextHolder: 3, NextHolderLog: 9}, nil)
	if r, _ := m.state.Replica(1); r.Holder != 3 || r.NextHolder != 0 || r.NextHolderLog != 5 {
		t.Errorf("the record is %+v", r)
	}
}

// Without its witness, a holder may take over without the metadata. It could do so even after the move, and then jobs would be done twice.
func TestRemovalOfAMemberEndsAMove(t *testing.T) {
	const next, witness = 3, 4
	for _, removed := range []uint64{next, witness} {
		m := NewMachine(t)
		m.apply(1, NewCommand(&metapb.PutMember{Member: MemberToPB(&Member{ID: next, Level: Level})}))
		m.apply(1, NewCommand(&metapb.PutMember{Member: MemberToPB(&Member{ID: witness, Level: Level, Witness: true})}))
		m.state.endJoining(witness)
		m.apply(1, NewCommand(&metapb.PutReplica{Replica: ReplicaToPB(Replica{Holder: 2, Log: 4, NextHolder: next, NextHolderLog: 5})}))
		m.apply(1, NewCommand(&metapb.DropMember{Id: removed}))

		lastStep := NewCommand(&metapb.PutReplica{Replica: ReplicaToPB(Replica{Holder: next, Log: 5})})
		result, err := m.state.Apply(m.index+1, m.maker.from(1, lastStep))
		if r, _ := m.state.Replica(1); err != nil || !errors.Is(result.Err, ErrSuperseded) || r.Holder != 2 || r.NextHolder != 0 {
			t.Errorf("after the removal of node %d, the last step returns %v and %v, and the record is %+v", removed, result.Err, err, r)
		}
	}
}

func TestCopiedSourceLastsUntilItsNodeHasHandedOver(t *testing.T) {
	m := NewMachine(t)
	id := message.SessionID{ClientID: "c"}
	apply := func(from uint64, operation proto.Message) *Session {
		t.Helper()
		m.index++
		if r, err := m.state.Apply(m.index, m.maker.from(from, NewCommand(operation))); err != nil || r.Err != nil {
			t.Fatal(r.Err, err)
		}
		m.Restart()
		s, _ := m.state.Session(id)
		return s
	}
	register := &metapb.Register{Client: id.ClientID, Durable: true}
	replica := Replica{Node: 1, Holder: 2, Store: 3, Log: 4, Copied: 5, MayGoAlone: true}
	apply(1, register)
	apply(1, &metapb.PutReplica{Replica: ReplicaToPB(replica)})
	s := apply(2, register)
	tenure := s.Sources[0]
	if got, _ := m.state.Replica(1); got != replica || !s.NeedsReplica(replica) {
		t.Fatalf("the record is %+v", got)
	}
	apply(2, NewCopySource(id, tenure.Epoch, CopiedQueue{Node: 1, Store: 3, Log: 4, Position: 9, Spools: []CopiedSpool{{2, 20}}}))
	s = apply(2, NewCopySource(id, tenure.Epoch, CopiedQueue{Node: 1, Store: 3, Log: 4, Position: 8})) // from a stand-in that could read no spool
	if q, _ := s.CopiedFrom(1); s.AwaitsNode(1) || s.NeedsReplica(replica) || q.Position != 9 || !q.Covers(2, 20) || q.Covers(2, 21) {
		t.Errorf("after the copy the session has %+v and %+v", s.Sources, s.Copied)
	}
	if replica.Log++; !s.NeedsReplica(replica) {
		t.Error("a later log of the node is not asked")
	}
	if s = apply(2, &metapb.StrikeSource{Client: id.ClientID, Source: SourceToPB(tenure)}); s.Sources != nil || s.Copied != nil {
		t.Errorf("after the hand-over the session has %+v and %+v", s.Sources, s.Copied)
	}
}

// A node repeats a proposal that has timed out, and both may be committed.
func TestRepeatedProposalLeavesTheFenceAsItIs(t *testing.T) {
	resumed := Replica{Log: 2, Fenced: 40} // the node has seen the takeover of log 1
	for _, c := range []struct {
		name         string
		record, want Replica
	}{
		{"first", Replica{Log: 1, Fenced: 40}, Replica{Log: 2}},
		{"repeated", Replica{Log: 2}, Replica{Log: 2}},
		{"repeated after another takeover", Replica{Log: 2, Fenced: 40}, Replica{Log: 2, Fenced: 40}},
	} {
		if got, ok := c.record.Replace(resumed); !ok || got != c.want {
			t.Errorf("%s: got %+v, %v; want %+v", c.name, got, ok, c.want)
		}
	}
}
