package protocol_test

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// moveRig runs a primary with several holders. Its proposals can time out and be applied later, in their order. A commit is answered
// before every step, so a holder for which the gate does not wait is outdated at once.
type moveRig struct {
	t       *rapid.T
	primary protocol.Primary
	record  state.Replica
	late    []state.Replica
	// log and next are the logs that are being sent, by holder and id.
	log, next       sentLog
	isOpen, isJoint bool
	usedLogs        map[uint64]bool
	// isCalm ends all faults.
	isCalm bool
	wanted message.NodeID
}

type sentLog struct {
	holder message.NodeID
	id     uint64
}

func newMoveRig(t *rapid.T) *moveRig {
	return &moveRig{
		t: t, primary: protocol.NewPrimary(protocol.Opening{}), record: state.Replica{Node: 1, Holder: 2, Log: 1, Behind: true},
		usedLogs: map[uint64]bool{}, wanted: 2,
	}
}

func (r *moveRig) happens(what string) bool {
	return !r.isCalm && rapid.IntRange(0, 4).Draw(r.t, what) == 0
}

func (r *moveRig) commit(proposed state.Replica) bool {
	if !r.record.PermitsHolderOf(proposed) {
		return false
	}
	r.record, _ = r.record.Replace(proposed)
	r.checkExact()
	return true
}

func (r *moveRig) checkExact() {
	recorded := sentLog{r.record.Holder, r.record.Log}
	isAwaited := recorded == r.log || r.isJoint && recorded == r.next
	if answersCommits := r.isOpen || r.log.id != 0; !r.record.Behind && answersCommits && (r.isOpen || !isAwaited) {
		r.t.Fatalf("the record is %+v, but commits do not wait for its holder: %+v", r.record, *r)
	}
}

func (r *moveRig) readView() protocol.PrimaryView {
	for len(r.late) > 0 && (r.isCalm || r.happens("a late proposal is applied")) {
		r.commit(r.late[0])
		r.late = r.late[1:]
	}
	v := protocol.PrimaryView{
		Record: r.record, HasRecord: true, IsCurrent: !r.happens("no leader"), HasPeers: true, CanAskHolder: true, WantsReplica: true,
		Stream: protocol.StreamWorking, NextStream: protocol.StreamWorking, UnusedLog: uint64(100 + len(r.usedLogs)),
	}
	if r.happens("the holder is slow") && r.happens("the holder fails") {
		v.Stream = rapid.SampledFrom([]protocol.Stream{protocol.StreamFailing, protocol.StreamEnded}).Draw(r.t, "stream")
	}
	if r.happens("the next holder fails") {
		v.NextStream = rapid.SampledFrom([]protocol.Stream{protocol.StreamFailing, protocol.StreamEnded}).Draw(r.t, "next stream")
	}
	return v
}

func (r *moveRig) runRound() {
	for event := protocol.PrimaryEvent(protocol.Woken{}); event != nil; {
		var actions []protocol.PrimaryAction
		r.primary, actions = r.primary.Step(r.readView(), event)
		event = nil
		for _, a := range actions {
			event = r.perform(a)
			r.checkExact()
		}
	}
}

func (r *moveRig) beginLog(holder message.NodeID, id uint64) sentLog {
	if r.usedLogs[id] {
		r.t.Fatalf("the log %x is used twice", id)
	}
	r.usedLogs[id] = true
	return sentLog{holder, id}
}

func (r *moveRig) perform(action protocol.PrimaryAction) protocol.PrimaryEvent {
	done := protocol.Finished{Action: action, HasSucceeded: true}
	switch a := action.(type) {
	case protocol.Compare:
		return protocol.Compared{Holder: a.Holder, IsAnswered: true}
	case protocol.ChooseHolder:
		if r.wanted == a.Present {
			return protocol.HolderChosen{Holder: a.Present}
		}
		return protocol.HolderChosen{Holder: a.Present, Next: r.wanted}
	case protocol.PutRecord:
		r.late = append(r.late, a.Record)
		if r.happens("the proposal times out") {
			return protocol.Finished{Action: a}
		}
		for ; len(r.late) > 0; r.late = r.late[1:] {
			done.HasSucceeded = r.commit(r.late[0])
		}
		return done
	case protocol.JoinNextLog:
		r.isJoint = !r.happens("the join fails")
		return protocol.Finished{Action: a, HasSucceeded: r.isJoint}
	case protocol.CloseGate:
		r.isOpen = false
		return protocol.GateClosed{}
	case protocol.WriteInStep, protocol.DeleteInStep, protocol.WriteAlone, protocol.AwaitHolder, protocol.LeaveLog:
		return done
	case protocol.OpenGate:
		r.isOpen = true
	case protocol.StartLog:
		r.log = r.beginLog(a.Holder, a.Log)
	case protocol.StopLog:
		r.log = sentLog{}
	case protocol.StartNextLog:
		r.next = r.beginLog(a.Holder, a.Log)
	case protocol.StopNextLog:
		r.next, r.isJoint = sentLog{}, false
	case protocol.SwitchLog:
		r.log, r.next, r.isJoint = r.next, sentLog{}, false
	case protocol.AttachGate, protocol.ReportChecked, protocol.SendLog, protocol.DeleteAlone:
	default:
		panic(fmt.Sprintf("the rig lacks the action %T", a))
	}
	return nil
}

// settle runs rounds without faults, and reports whether the replica was behind in one of them.
func (r *moveRig) settle() (wasBehind bool) {
	r.isCalm = true
	for range 12 {
		r.runRound()
		wasBehind = wasBehind || r.record.Behind
	}
	r.isCalm = false
	if r.record.Holder != r.wanted || r.record.Behind || r.record.NextHolder != 0 || r.next.id != 0 {
		r.t.Fatalf("the replica has not arrived: %+v", *r)
	}
	return wasBehind
}

func TestRecordNamesOnlyAHolderForWhichCommitsWait(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newMoveRig(t)
		r.settle()
		if r.wanted = 3; r.settle() {
			t.Fatal("a move without faults has made the replica behind")
		}
		for range 300 {
			if r.happens("another holder is better") {
				r.wanted = rapid.SampledFrom([]message.NodeID{2, 3, 4}).Draw(t, "wanted")
			}
			r.runRound()
		}
		r.settle()
	})
}

// The former holder can begin a takeover just before the record names the next one. The metadata refuses that takeover, but the holder
// still reports it. The new holder confirms further commits meanwhile, so the store must not go back to the position of the takeover.
func TestTakeoverByTheFormerHolderDoesNotSupersedeTheStore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newMoveRig(t)
		r.settle()
		late := protocol.Takeover{Number: 1, Log: r.log.id, Position: 5}
		r.wanted, r.isCalm = 3, true
		for r.record.Holder != r.wanted {
			r.runRound()
		}
		if rapid.Bool().Draw(t, "the primary has switched before the report") {
			r.runRound()
		}
		v := r.readView()
		v.Reported = late
		v.Accepted, v.Appended = late.Position, late.Position+1
		if next, actions := r.primary.Step(v, protocol.Woken{}); next.IsSuspended() {
			t.Fatalf("the store drops a commit that the new holder can confirm: %#v", actions)
		}
	})
}
