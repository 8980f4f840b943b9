package replica

import (
	"errors"
	"io/fs"

	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file connects a replica to its protocol.Holder: it reads the view, and performs the actions.

// handle passes an event and the results of its actions to the state machine, and returns the answer, if there is one. control is held.
func (h *held) handle(event protocol.HolderEvent) (protocol.Answer, error) {
	for event != nil {
		actions, diskErr := h.step(event)
		event = nil
		for _, action := range actions {
			if answer, ok := action.(protocol.Answer); ok {
				return answer, explainRefusal(answer.Refusal, diskErr)
			}
			result, err := h.perform(action)
			if err != nil {
				return protocol.Answer{}, err
			}
			event = result
		}
	}
	return protocol.Answer{}, nil
}

// notify is handle for an event whose actions cannot fail.
func (h *held) notify(event protocol.HolderEvent) { _, _ = h.handle(event) }

// step holds disk, so the follower cannot change the replica between the view and the decision.
func (h *held) step(event protocol.HolderEvent) (actions []protocol.HolderAction, diskErr error) {
	defer lock(h.disk)()
	var view protocol.HolderView
	switch event.(type) {
	case protocol.Released, protocol.FollowerFailed: // no reason to open the replica
	case protocol.Stalled:
		view.Stalls = h.cfg.Stalls.Count()
	default:
		view, diskErr = h.readView()
	}
	if errors.Is(diskErr, msgstore.ErrDiskFull) && beginsLog(event) { // the log may bring the deletions that free the disk
		view.IsDiskFailing = false
	}
	h.state, actions = h.state.Step(view, event)
	return actions, diskErr
}

func beginsLog(event protocol.HolderEvent) bool {
	switch e := event.(type) {
	case protocol.HoldRequested:
		return e.Log != 0
	case protocol.TailRescued:
		return e.Request.Log != 0
	}
	return false
}

func explainRefusal(r protocol.Refusal, diskErr error) error {
	switch r {
	case protocol.RefusedDisk:
		return diskErr
	case protocol.RefusedUnusable:
		return ErrNoReplica
	case protocol.RefusedEnded:
		return ErrTakeoverEnded
	}
	return nil
}

// readView returns the view, and the error that explains protocol.RefusedDisk. disk is held.
func (h *held) readView() (protocol.HolderView, error) {
	cfg := h.cfg
	replica, err := h.readReplica()
	if err != nil {
		return protocol.HolderView{Replica: protocol.Replica{Condition: protocol.Unreadable}}, err
	}
	storeErr := cfg.Store.Err()
	isServingAlone := cfg.Host.Settings().ServesAlone && !cfg.Metadata.Status().Quorum
	view := protocol.HolderView{
		Replica: replica, IsMember: cfg.Metadata.IsMember(h.node), IsDiskFailing: storeErr != nil, Stalls: cfg.Stalls.Count(),
		SkipsMirror: isServingAlone || cfg.Metadata.HasLegacyLevel(),
	}
	if record, _ := cfg.Metadata.Replica(h.node); record.Holder == cfg.Self {
		view.Record = record
	}
	return view, storeErr
}

// readReplica opens the replica. The first call that succeeds also loads the takeover. disk is held.
func (h *held) readReplica() (r protocol.Replica, err error) {
	switch err := h.open(); {
	case errors.Is(err, fs.ErrNotExist):
		r.Condition = protocol.Missing
	case msgstore.IsDamaged(err):
		r.Condition = protocol.Damaged
	case err != nil:
		return r, err
	default:
		progress := h.replica.Progress()
		isSealed, sealErr := h.replica.IsSealed()
		r = protocol.Replica{
			Condition: protocol.Intact, Store: h.replica.Store(), Log: progress.Log, Position: h.replica.Position(), Copied: progress.Copied,
			EndsWithSeal: isSealed && sealErr == nil, IsComplete: h.replica.IsComplete(),
		}
	}
	if !h.isLoaded {
		loaded, err := h.loadTakeover(r.Log)
		if err != nil {
			return r, err
		}
		h.state, _ = h.state.Step(protocol.HolderView{}, loaded)
		h.isLoaded = true
	}
	return r, nil
}

// perform returns the result of an action, or nil if it has none.
func (h *held) perform(action protocol.HolderAction) (protocol.HolderEvent, error) {
	switch a := action.(type) {
	case protocol.StopFollower:
		h.stopFollower()
	case protocol.CloseStandIns:
		h.thawed.Wake()
	case protocol.AdoptLog:
		return nil, h.checkFollowing(h.adoptLog(a.Log))
	case protocol.StartFollower:
		return nil, h.checkFollowing(h.startFollower(a.Log, a.Copied))
	case protocol.RescueTail:
		return protocol.TailRescued{Request: a.Request}, h.rescueTail(a)
	case protocol.StoreTakeover:
		return protocol.TakeoverStored{Purpose: a.Purpose}, h.storeTakeover(a.Takeover)
	case protocol.MirrorTakeover:
		return protocol.TakeoverMirrored{}, h.mirrorTakeover(a.Takeover)
	}
	return nil, nil
}

// checkFollowing reports an error on the way to a new follower to the state machine, and returns it.
func (h *held) checkFollowing(err error) error {
	if err != nil {
		h.notify(protocol.FollowerFailed{})
	}
	return err
}

func (h *held) adoptLog(log uint64) error {
	if err := h.confirmRescue(); err != nil {
		return err
	}
	defer lock(h.disk)()
	if err := h.open(); err != nil {
		return err
	}
	return h.replica.Apply(nil, msgstore.Progress{Log: log, Index: 1, Copied: h.replica.Progress().Copied})
}

func (h *held) startFollower(log uint64, copied msgstore.Position) error {
	if err := h.confirmRescue(); err != nil {
		return err
	}
	_, progress, err := h.describe()
	if err != nil {
		return err
	}
	if progress.Log != log {
		progress.Index = 0
	}
	h.follower.Store(newFollower(h, log, progress.Index, copied))
	h.isRemoved.Store(false)
	return nil
}

func (h *held) stopFollower() {
	if f := h.follower.Swap(nil); f != nil {
		f.stop()
	}
}

func (h *held) rescueTail(a protocol.RescueTail) error {
	return h.readCheckpoint(uint64(a.Request.Store), "tail", func(dir string) (err error) {
		h.rescued.after, h.isRescuing = a.After, true
		h.rescued.records, err = h.cfg.Host.RescueTail(LostTail{Node: h.node, After: a.After, Dir: dir, IsCertain: a.After == a.Request.FirstPosition})
		return err
	})
}

// confirmRescue precedes each change of the replica by another log.
func (h *held) confirmRescue() (err error) {
	if h.isRescuing {
		err = h.cfg.Host.ConfirmRescue()
		h.isRescuing = err != nil
	}
	return err
}
