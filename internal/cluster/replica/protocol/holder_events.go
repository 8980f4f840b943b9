package protocol

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file has the inputs and outputs of Holder.Step. They form three exchanges. An action is in parentheses if it is not always needed.
//
// The primary starts or reconnects. It first compares its store, and then asks the holder to follow a log:
//
//	HoldRequested without a log  (RescueTail, TailRescued), Answer
//	HoldRequested with a log     (RescueTail, TailRescued), CloseStandIns, (StopFollower), (AdoptLog), StartFollower, Answer
//	SnapshotInstalled            follows if the replica could not adopt the log
//
// The primary is down, and this node wants to serve its queues:
//
//	TakeoverRequested    (StopFollower), (StoreTakeover, TakeoverStored), (MirrorTakeover, TakeoverMirrored), Answer
//	CheckpointRequested  Answer, once for each stand-in
//
// The primary may continue without this node, so the replica is no longer recent:
//
//	LeaveRequested  (StopFollower), Answer
//	Stalled         (StopFollower)

// HolderView describes the surroundings of a Holder at the time of an event.
type HolderView struct {
	Replica Replica
	// Record is the metadata of the primary's store. It is zero unless it names this node as the holder, so the replica of a next holder
	// counts as behind. It may be outdated, which is why MirrorTakeover can fail.
	Record state.Replica
	// IsMember: the primary is a member of the cluster.
	IsMember bool
	// HasEnded: the process of the primary is known not to run. Otherwise it may be serving behind a cut.
	HasEnded bool
	// SkipsMirror: this node has to serve without a majority.
	SkipsMirror bool
	// IsDiskFailing: this node's own store cannot be written.
	IsDiskFailing bool
	// Stalls is the number of times that this process has stalled.
	Stalls uint64
}

// Replica describes the files of a replica. The fields after Condition are zero unless it is Intact.
type Replica struct {
	Condition Condition
	// Store is the store of which this is a copy, and Log is the last log that the replica has adopted, or whose snapshot it has installed.
	Store msgstore.StoreID
	Log   uint64
	// Position is that of the last commit. The store may lack that commit, because both nodes write it at the same time.
	Position msgstore.Position
	// Copied is a Lineage.Copied that the store is known to have had on its disk. A store with a lower one was put back.
	Copied msgstore.Position
	// EndsWithSeal: the last commit is the seal of a planned stop.
	EndsWithSeal bool
	// IsComplete: the replica has no write after Position. Only then is it equal to a store that was opened at that position.
	IsComplete bool
}

// Condition is the result of opening a replica.
type Condition uint8

// The conditions of a replica.
const (
	Missing Condition = iota
	Intact
	Damaged
	// Unreadable means that a later attempt may succeed.
	Unreadable
)

// HolderEvent is an input of Holder.Step.
type HolderEvent interface{ holderEvent() }

type (
	// TakeoverLoaded has the takeover that a former process has stored. Its Position is not set.
	TakeoverLoaded struct {
		Takeover Takeover
		// IsComplete is false if that process has not finished StoreTakeover.
		IsComplete bool
	}
	// HoldRequested is the primary's request to compare its store with the replica, and to follow Log unless that is 0.
	HoldRequested struct {
		// Store and Copied are from the lineage of the store when the request was sent.
		Store  msgstore.StoreID
		Copied msgstore.Position
		Log    uint64
		// After is the position that the first entry of the log follows, or 0 if the log begins with a snapshot.
		After msgstore.Position
		// FirstPosition is that of the store when the primary's process began. It shows whether the store lacks the tail of the replica.
		// A comparison has it only if Primary.MayKeepStore is true, because any other store fetches that tail itself.
		FirstPosition msgstore.Position
		// SentLog is the last log that was in step in the primary's process. The store has every commit of that log.
		SentLog uint64
		// CheckedLog is the log of the last takeover that the primary has checked. The holder continues a series only after that check.
		CheckedLog uint64
	}
	// TailRescued is the result of RescueTail. It repeats the request, which can be answered now.
	TailRescued struct{ Request HoldRequested }
	// LeaveRequested announces that the primary will answer batches without the holder of Log.
	LeaveRequested struct{ Log uint64 }
	// SnapshotInstalled says that a snapshot of Log has become the replica.
	SnapshotInstalled struct{ Log uint64 }
	// TakeoverRequested asks for the takeover that is in force, or for a new one.
	TakeoverRequested struct{ Purpose Purpose }
	// TakeoverStored is the result of StoreTakeover.
	TakeoverStored struct{ Purpose Purpose }
	// TakeoverMirrored is the result of MirrorTakeover.
	TakeoverMirrored struct{}
	// CheckpointRequested asks whether a stand-in may still be opened under a takeover.
	CheckpointRequested struct{ Takeover Takeover }
	// Stalled says that this process has not run for a while.
	Stalled struct{}
	// FollowerFailed says that the follower could not be started, or writes to a damaged replica.
	FollowerFailed struct{}
	// Released says that the replica is about to be closed or deleted.
	Released struct{}
)

// Purpose is the reason for a TakeoverRequested.
type Purpose uint8

// The purposes of a takeover.
const (
	// ServeIfCurrent needs a replica that is exact or recent, unless the primary was removed.
	ServeIfCurrent Purpose = iota
	// ServeEvenIfStale also accepts a replica in StateStale.
	ServeEvenIfStale
	// RestorePrimary accepts any replica, because the primary needs it in place of its store.
	RestorePrimary
)

// HolderAction is an output of Holder.Step.
type HolderAction interface{ holderAction() }

type (
	// StopFollower stops the goroutine that receives the log, if there is one.
	StopFollower struct{}
	// CloseStandIns ends the use of all checkpoints of the replica.
	CloseStandIns struct{}
	// AdoptLog makes the replica the beginning of Log, which then needs no snapshot.
	AdoptLog struct{ Log uint64 }
	// StartFollower begins to receive Log. Copied is stored with a snapshot.
	StartFollower struct {
		Log    uint64
		Copied msgstore.Position
	}
	// RescueTail stores the messages that the replica has received after a position in this node's own queues.
	RescueTail struct {
		After   msgstore.Position
		Request HoldRequested
	}
	// StoreTakeover writes the record to the disk.
	StoreTakeover struct {
		Takeover Takeover
		Purpose  Purpose
	}
	// MirrorTakeover writes the record to the metadata. That fails if the primary has recorded Behind first.
	MirrorTakeover struct{ Takeover Takeover }
	// Answer ends a request, and is the last action of its step.
	Answer struct {
		// Refusal is 0 unless the request has failed. The other fields are zero after a failure.
		Refusal Refusal
		// Takeover is the one that was in force when the request was decided, or the zero value.
		Takeover Takeover
		// Required is a position that the store must know to have been copied. A store that does not is outdated.
		Required msgstore.Position
		// HasLogEnded: the primary has to begin another log.
		HasLogEnded bool
	}
)

// Refusal is the reason for which a request fails, or 0.
type Refusal uint8

// The reasons of a refusal.
const (
	// RefusedDisk means that this node's disk has failed.
	RefusedDisk Refusal = iota + 1
	// RefusedUnusable means that this node has no replica that is good enough for the purpose.
	RefusedUnusable
	// RefusedEnded means that the primary has returned since the takeover.
	RefusedEnded
)

func (TakeoverLoaded) holderEvent()      {}
func (HoldRequested) holderEvent()       {}
func (TailRescued) holderEvent()         {}
func (LeaveRequested) holderEvent()      {}
func (SnapshotInstalled) holderEvent()   {}
func (TakeoverRequested) holderEvent()   {}
func (TakeoverStored) holderEvent()      {}
func (TakeoverMirrored) holderEvent()    {}
func (CheckpointRequested) holderEvent() {}
func (Stalled) holderEvent()             {}
func (FollowerFailed) holderEvent()      {}
func (Released) holderEvent()            {}

func (StopFollower) holderAction()   {}
func (CloseStandIns) holderAction()  {}
func (AdoptLog) holderAction()       {}
func (StartFollower) holderAction()  {}
func (RescueTail) holderAction()     {}
func (StoreTakeover) holderAction()  {}
func (MirrorTakeover) holderAction() {}
func (Answer) holderAction()         {}
