package protocol

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Opening describes the disk of a primary when its process begins.
type Opening struct {
	// InStepLog is the log that the file in-step names, or 0.
	InStepLog    uint64
	HasAloneFile bool
	// Position is that of the last commit. OpenedAt is the same if the store has no write after that commit, and otherwise 0.
	Position, OpenedAt msgstore.Position
	// IsSealed: the last commit is the seal of a planned stop.
	IsSealed bool
}

// PrimaryView describes the surroundings of a Primary at the time of an event.
type PrimaryView struct {
	// Record is the metadata of the store, if HasRecord is set.
	Record    state.Replica
	HasRecord bool
	// HasFormerHolder: the store has crashed in step under another node id, and is not checked yet. Record then names that holder.
	HasFormerHolder bool
	// IsCurrent: a leader has confirmed the metadata, so the record can be changed.
	IsCurrent bool
	// HasPeers: the cluster has other members. CanAskHolder: the holder is one of them, and they have not given this node up.
	HasPeers, CanAskHolder bool
	// MayLackInStep: a release without the file in-step may have written the store last.
	MayLackInStep bool
	// WantsReplica: the settings ask for a replica, and the node is not leaving.
	WantsReplica bool
	// MayGoAlone: the node has to answer batches even if it can reach neither the holder nor a majority.
	MayGoAlone bool
	// IsHolderWaived: an operator has decided that the store is used without the comparison by its holder.
	IsHolderWaived bool
	// CanResume: clients have not waited too long for the first answer of the holder.
	CanResume bool

	Store msgstore.Lineage
	// NeedsRepair: the store is damaged. IsSealed: the holder has the seal of this process.
	NeedsRepair, IsSealed bool
	// IsStoreFailing: an I/O error has closed the store, which fails all batches until it has opened again.
	IsStoreFailing bool
	// Appended is the position of the last commit. The holder has confirmed the commits up to Accepted.
	Appended, Accepted msgstore.Position
	// IsLate: a commit has waited at the gate for longer than the timeout.
	IsLate bool
	// NextStream is that of the log for the next holder.
	Stream, NextStream Stream
	// Reported is the takeover that a holder has reported since the last event, if any.
	Reported Takeover
	// UnusedLog is an id for a new log.
	UnusedLog uint64

	// Stalls is the number of times that this process has stalled. IsIsolated: it has closed its links because its disk hangs.
	Stalls     uint64
	IsIsolated bool
}

// Stream is the state of the transfer of a log.
type Stream uint8

// The states of a stream.
const (
	// StreamFailing means that the holder is unreachable, has failed, or is still receiving a snapshot.
	StreamFailing Stream = iota
	// StreamLagging means that the holder follows the log, but needs more than one request to catch up.
	StreamLagging
	// StreamWorking means that the holder follows the log closely.
	StreamWorking
	// StreamEnded means that the log cannot be continued.
	StreamEnded
	// StreamRefused means that the holder has found the store to be outdated.
	StreamRefused
)

// PrimaryEvent is an input of Primary.Step.
type PrimaryEvent interface{ primaryEvent() }

type (
	// Woken begins a round. It says that the view may have changed, or that it is time to repeat an action that has failed.
	Woken struct{}
	// Finished is the result of an action that can only succeed or fail.
	Finished struct {
		Action       PrimaryAction
		HasSucceeded bool
	}
	// Compared is the result of Compare. Required is that of the holder's Answer.
	Compared struct {
		Holder     message.NodeID
		IsAnswered bool
		Required   msgstore.Position
	}
	// HolderChosen is the result of ChooseHolder. It has 0 if no holder can be chosen yet. Next is the node to which a current
	// replica should be moving, or 0.
	HolderChosen struct{ Holder, Next message.NodeID }
	// GateClosed is the result of CloseGate. Last is the last commit that may have been answered without the holder.
	GateClosed struct{ Last msgstore.Position }
	// StoreInspected is the result of InspectStore.
	StoreInspected struct{ MayHaveMessages bool }
	// Fetched is the result of FetchReplica and of MatchReplica. IsExact: the replica has all that this node has acknowledged.
	Fetched struct {
		Holder  message.NodeID
		Result  FetchResult
		IsExact bool
	}
)

// FetchResult says how a transfer from a holder has ended.
type FetchResult uint8

// The results of a transfer.
const (
	FetchComplete FetchResult = iota
	// FetchMissing means that the holder was removed, or has no such replica.
	FetchMissing
	// FetchFailed means that the holder is up, so another attempt may succeed.
	FetchFailed
	// FetchUnreachable means that the holder is down.
	FetchUnreachable
)

// PrimaryAction is an output of Primary.Step.
type PrimaryAction interface{ primaryAction() }

// These actions have no result.
type (
	// ReportChecked lets other nodes read the queues of the store.
	ReportChecked struct{}
	// AnnounceTakeover tells the rest of the node that its replica was used.
	AnnounceTakeover struct{ Takeover Takeover }
	// AttachGate passes the commits of the store through the gate.
	AttachGate struct{}
	// DetachGate lets the store run without a log.
	DetachGate struct{}
	// OpenGate lets the store answer batches that the holder lacks.
	OpenGate struct{}
	// StartLog begins to collect the commits that follow a position. With 0 the log begins with a snapshot.
	StartLog struct {
		Holder message.NodeID
		Log    uint64
		After  msgstore.Position
		// SentLog is for HoldRequested.
		SentLog uint64
	}
	// SendLog begins the transfer of the log, which the metadata names now. Log is its final id, and CheckedLog is for HoldRequested.
	SendLog struct{ Log, CheckedLog uint64 }
	// StopLog ends the log.
	StopLog struct{}
	// StartNextLog begins to send a second log, for which no commit waits. SentLog and CheckedLog are for HoldRequested.
	StartNextLog struct {
		Holder                   message.NodeID
		Log, SentLog, CheckedLog uint64
	}
	// StopNextLog ends the second log.
	StopNextLog struct{}
	// SwitchLog ends the first log, and puts the second in its place.
	SwitchLog struct{}
	// DeleteAlone deletes the file alone. If that fails, a later recovery only has to ask for the operator.
	DeleteAlone struct{}
	// Suspend closes the gate and stops all messages to other nodes, so that the store has no further effect.
	Suspend struct{ IsSuperseded bool }
	// RefuseStore ends the process with instructions for the operator. It writes the file alone, so the next process does the same.
	RefuseStore struct{}
	// ReplaceStore opens the node again, with the fetched replica as its store if there is one.
	ReplaceStore struct{ IsExact bool }
	// KeepStore deletes the file in-step, so that the next process continues although the store differs from the replica.
	KeepStore struct{}
	// Reopen fails all unanswered batches, and opens the node again.
	Reopen struct{}
)

// These actions have a result. It is Finished unless another event names the action.
type (
	// Compare calls Hold without a log.
	Compare struct{ Holder message.NodeID }
	// ChooseHolder asks which node should hold the replica.
	ChooseHolder struct{ Present message.NodeID }
	// LeaveLog tells the holder that this node is about to go alone. Its answer can report a takeover.
	LeaveLog struct {
		Holder message.NodeID
		Log    uint64
	}
	// WriteInStep writes the file in-step.
	WriteInStep struct{ Log uint64 }
	// DeleteInStep deletes the file in-step.
	DeleteInStep struct{}
	// WriteAlone writes the file alone.
	WriteAlone struct{}
	// CloseGate makes batches wait for the holder.
	CloseGate struct{}
	// AwaitHolder succeeds if the holder confirms a position within the timeout.
	AwaitHolder struct{ Position msgstore.Position }
	// JoinNextLog makes batches wait for the next holder too. It succeeds when both holders have confirmed a new commit, and the present
	// one has applied the record. A failure undoes it.
	JoinNextLog struct{}
	// PutRecord writes the record to the metadata. After a failure it may still be applied, but not after the next change.
	PutRecord struct {
		Record state.Replica
		Reason Reason
	}
	// DropRecord is PutRecord for a store that no longer needs a replica.
	DropRecord struct{ Record state.Replica }
	// InspectStore looks for messages in the store.
	InspectStore struct{}
	// FetchReplica fetches the whole replica. It tries until it succeeds or the replica is missing.
	FetchReplica struct{ Holder message.NodeID }
	// MatchReplica makes one attempt to give the next process the state of the replica. IsUrgent: clients are waiting.
	MatchReplica struct {
		Holder   message.NodeID
		Takeover Takeover
		IsUrgent bool
	}
)

// Reason says why the record changes.
type Reason uint8

// The reasons of a PutRecord.
const (
	// ReasonNewLog names another log, whose replica is behind.
	ReasonNewLog Reason = iota
	// ReasonFailure sets Behind because the holder has failed.
	ReasonFailure
	// ReasonStillBehind sets Behind for a replica that is not current anyway.
	ReasonStillBehind
	// ReasonCaughtUp clears Behind.
	ReasonCaughtUp
	// ReasonSettings changes MayGoAlone.
	ReasonSettings
	// ReasonResumed names the next log of the series, whose replica stays current.
	ReasonResumed
	// ReasonMoveBegun names the next holder, and ReasonMoved makes it the holder. ReasonMoveEnded gives the move up.
	ReasonMoveBegun
	ReasonMoved
	ReasonMoveEnded
)

func (r Reason) setsBehind() bool {
	return r == ReasonNewLog || r == ReasonFailure || r == ReasonStillBehind
}

func (Woken) primaryEvent()          {}
func (Finished) primaryEvent()       {}
func (Compared) primaryEvent()       {}
func (HolderChosen) primaryEvent()   {}
func (GateClosed) primaryEvent()     {}
func (StoreInspected) primaryEvent() {}
func (Fetched) primaryEvent()        {}

func (ReportChecked) primaryAction()    {}
func (AnnounceTakeover) primaryAction() {}
func (AttachGate) primaryAction()       {}
func (DetachGate) primaryAction()       {}
func (OpenGate) primaryAction()         {}
func (StartLog) primaryAction()         {}
func (SendLog) primaryAction()          {}
func (StopLog) primaryAction()          {}
func (StartNextLog) primaryAction()     {}
func (StopNextLog) primaryAction()      {}
func (SwitchLog) primaryAction()        {}
func (JoinNextLog) primaryAction()      {}
func (DeleteAlone) primaryAction()      {}
func (Suspend) primaryAction()          {}
func (RefuseStore) primaryAction()      {}
func (ReplaceStore) primaryAction()     {}
func (KeepStore) primaryAction()        {}
func (Reopen) primaryAction()           {}
func (Compare) primaryAction()          {}
func (ChooseHolder) primaryAction()     {}
func (LeaveLog) primaryAction()         {}
func (WriteInStep) primaryAction()      {}
func (DeleteInStep) primaryAction()     {}
func (WriteAlone) primaryAction()       {}
func (CloseGate) primaryAction()        {}
func (AwaitHolder) primaryAction()      {}
func (PutRecord) primaryAction()        {}
func (DropRecord) primaryAction()       {}
func (InspectStore) primaryAction()     {}
func (FetchReplica) primaryAction()     {}
func (MatchReplica) primaryAction()     {}
