package protocol_test

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// These tests cover what the model lacks: removed nodes, changes of holder, damage, and writes that fail.

type holderRun struct {
	t *testing.T
	h protocol.Holder
	v protocol.HolderView
}

// newHolderRun returns one of two nodes, which has just started.
func newHolderRun(t *testing.T) *holderRun {
	return &holderRun{t: t, v: protocol.HolderView{
		Replica: protocol.Replica{Condition: protocol.Intact, Store: 1, Log: 7, Position: 9, Copied: 8},
		Record:  state.Replica{Store: 1, Log: 7, MayGoAlone: true}, IsMember: true,
	}}
}

func (r *holderRun) expect(e protocol.HolderEvent, want ...protocol.HolderAction) {
	r.t.Helper()
	var got []protocol.HolderAction
	r.h, got = r.h.Step(r.v, e)
	if !slices.Equal(got, want) {
		r.t.Fatalf("after %#v:\n got %#v\nwant %#v", e, got, want)
	}
}

func (r *holderRun) expectTakeover(purpose protocol.Purpose, want protocol.Takeover) {
	r.t.Helper()
	r.expect(protocol.TakeoverRequested{Purpose: purpose}, protocol.StoreTakeover{Takeover: want, Purpose: purpose})
	r.expect(protocol.TakeoverStored{Purpose: purpose}, protocol.Answer{Takeover: want})
}

func TestFetchedReplicaStaysStale(t *testing.T) {
	r := newHolderRun(t)
	r.expectTakeover(protocol.RestorePrimary, protocol.Takeover{Number: 1, Log: 7, Position: 9, Basis: protocol.BasisFetched})
	r.expect(protocol.TakeoverRequested{}, protocol.Answer{Refusal: protocol.RefusedUnusable})
	second := protocol.Takeover{Number: 2, Log: 7, Position: 9, Basis: protocol.BasisStale}
	r.expectTakeover(protocol.ServeEvenIfStale, second)
	r.expect(protocol.TakeoverRequested{}, protocol.Answer{Takeover: second})
}

func TestCheckpointNeedsAGrantedTakeover(t *testing.T) {
	r := newHolderRun(t)
	want, ended := protocol.Takeover{Number: 1, Log: 7, Position: 9, Basis: protocol.BasisStale}, protocol.Answer{Refusal: protocol.RefusedEnded}
	r.expect(protocol.TakeoverRequested{Purpose: protocol.ServeEvenIfStale}, protocol.StoreTakeover{Takeover: want, Purpose: protocol.ServeEvenIfStale})
	r.expect(protocol.CheckpointRequested{Takeover: want}, ended) // the write has failed
	r.expectTakeover(protocol.ServeEvenIfStale, want)
	r.expect(protocol.CheckpointRequested{Takeover: want}, protocol.Answer{Takeover: want})
	r.expect(protocol.HoldRequested{Store: 1, Copied: 9, Log: 8},
		protocol.CloseStandIns{}, protocol.StartFollower{Log: 8, Copied: 9}, protocol.Answer{Takeover: want})
	r.expect(protocol.CheckpointRequested{Takeover: want}, ended)
}

func TestReplicaThatIsBehindIsUsedAfterARemoval(t *testing.T) {
	r := newHolderRun(t)
	r.v.Record.Behind = true
	r.expect(protocol.TakeoverRequested{Purpose: protocol.ServeEvenIfStale}, protocol.Answer{Refusal: protocol.RefusedUnusable})
	r.v.IsMember = false
	r.expectTakeover(protocol.ServeIfCurrent, protocol.Takeover{Number: 1, Log: 7, Position: 9, Basis: protocol.BasisStale})
}

// The takeover names no log, so only the end of its log tells a node that joins again that its replica was used.
func TestTakeoverOfADamagedReplicaEndsTheSnapshot(t *testing.T) {
	r := newHolderRun(t)
	r.v.Replica = protocol.Replica{Condition: protocol.Damaged}
	hold := protocol.HoldRequested{Store: 1, Log: 7}
	r.expect(hold, protocol.CloseStandIns{}, protocol.StartFollower{Log: 7}, protocol.Answer{})
	r.expect(protocol.TakeoverRequested{}, protocol.Answer{Refusal: protocol.RefusedUnusable})
	r.v.IsMember = false
	want := protocol.Takeover{Number: 1, Basis: protocol.BasisDamaged}
	r.expect(protocol.TakeoverRequested{}, protocol.StopFollower{}, protocol.StoreTakeover{Takeover: want})
	r.expect(protocol.TakeoverStored{}, protocol.Answer{Takeover: want})
	r.expect(hold, protocol.Answer{HasLogEnded: true})
}

type primaryRun struct {
	t *testing.T
	p protocol.Primary
	v protocol.PrimaryView
}

// newPrimaryRun returns one of two nodes, which is about to compare its store with the holder 2.
func newPrimaryRun(t *testing.T) *primaryRun {
	r := &primaryRun{t: t, p: protocol.NewPrimary(protocol.Opening{}), v: protocol.PrimaryView{
		Record: state.Replica{Holder: 2, Store: 1, Log: 7, Copied: 4, MayGoAlone: true}, HasRecord: true, HasPeers: true, CanAskHolder: true,
		WantsReplica: true, MayGoAlone: true, Store: msgstore.Lineage{Store: 1, Position: 6, Copied: 5}, UnusedLog: 8,
	}}
	r.expect(protocol.Woken{}, protocol.AttachGate{})
	r.expect(protocol.Woken{}, protocol.Compare{Holder: 2})
	return r
}

func (r *primaryRun) expect(e protocol.PrimaryEvent, want ...protocol.PrimaryAction) {
	r.t.Helper()
	var got []protocol.PrimaryAction
	r.p, got = r.p.Step(r.v, e)
	if !slices.Equal(got, want) {
		r.t.Fatalf("after %#v:\n got %#v\nwant %#v", e, got, want)
	}
}

func succeed(a protocol.PrimaryAction) protocol.Finished {
	return protocol.Finished{Action: a, HasSucceeded: true}
}

func TestFormerHolderShowsThatTheStoreIsOutdated(t *testing.T) {
	r := newPrimaryRun(t)
	r.v.Record.FormerHolder = 3
	r.expect(protocol.Compared{Holder: 2, IsAnswered: true}, protocol.Compare{Holder: 3})
	r.expect(protocol.Compared{Holder: 3, IsAnswered: true, Required: 9}, protocol.Suspend{}, protocol.DeleteInStep{})
	r.expect(succeed(protocol.DeleteInStep{}), protocol.FetchReplica{Holder: 2})
	r.expect(protocol.Fetched{Holder: 2, Result: protocol.FetchMissing}, protocol.FetchReplica{Holder: 3})
	r.expect(protocol.Fetched{Holder: 3}, protocol.ReplaceStore{})
	r.expect(protocol.Woken{})
}

func TestGateStaysClosedWhileAFileCannotBeChanged(t *testing.T) {
	r := newPrimaryRun(t)
	beginRound := func() {
		r.expect(protocol.Woken{}, protocol.Compare{Holder: 2})
		r.expect(protocol.Compared{Holder: 2}, protocol.ChooseHolder{Present: 2})
	}
	r.expect(protocol.Compared{Holder: 2}, protocol.ReportChecked{}, protocol.ChooseHolder{Present: 2})
	r.expect(protocol.HolderChosen{Holder: 2}, protocol.WriteAlone{})
	r.expect(protocol.Finished{Action: protocol.WriteAlone{}})
	beginRound()
	r.expect(protocol.HolderChosen{Holder: 2}, protocol.WriteAlone{})
	r.expect(succeed(protocol.WriteAlone{}), protocol.DeleteInStep{})
	r.expect(protocol.Finished{Action: protocol.DeleteInStep{}})
	beginRound()
	r.expect(protocol.HolderChosen{Holder: 2}, protocol.DeleteInStep{})
	r.expect(succeed(protocol.DeleteInStep{}), protocol.OpenGate{})
}

func TestGateIsDetachedAfterTheRecordIsDropped(t *testing.T) {
	r := newPrimaryRun(t)
	r.v.WantsReplica, r.v.MayGoAlone = false, false
	r.v.IsCurrent = true
	drop := protocol.DropRecord{Record: r.v.Record}
	r.expect(protocol.Compared{Holder: 2, IsAnswered: true}, protocol.ReportChecked{}, drop)
	r.v.Record, r.v.HasRecord = state.Replica{}, false
	r.expect(succeed(drop))
	r.expect(protocol.Woken{}, protocol.DeleteInStep{})
	r.expect(succeed(protocol.DeleteInStep{}), protocol.OpenGate{}, protocol.DetachGate{})
}
