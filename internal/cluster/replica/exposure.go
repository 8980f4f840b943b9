package replica

import (
	"context"
	"encoding/binary"
	"math"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Stored work is exposed if the holder may have handed it out, and the store has not applied the holder's report. While the file
// in-step exists, a process has to assume that of all work. This file keeps the answer for the time after that.

// exposedFile has the position of the last exposed group, or 0, the holder of that time, and the parting. Without the file everything is exposed,
// so a full disk can always record a takeover by deleting it.
const exposedFile = "exposed"

const exposedBytes = 32

const everything msgstore.Position = math.MaxUint64

// exposure is the state of exposedFile.
type exposure struct {
	turn *semaphore.Weighted // is locked while the file changes
	// until is the position in the file. It is everything while the file is missing or its content is unknown, and 0 after EndExposure.
	until atomic.Uint64
	// taker is the message.NodeID of the holder to which the work was exposed. It stays after a change of holder, for as long as that node
	// is a member, because only that node can report what it has taken.
	taker atomic.Uint64
	// parting is never nil. It reaches the file only together with a change of until.
	parting atomic.Pointer[parting]
	// isStartOpen: the previous process has ended in step, and this one does not know yet whether the holder has taken over.
	// While it is set, everything is exposed, whatever until says. Once cleared, it is never set again.
	isStartOpen atomic.Bool
}

func (p *Primary) exposedPath() string { return p.cfg.FS.PathJoin(p.cfg.Dir, exposedFile) }

func (p *Primary) loadExposure(o protocol.Opening) {
	e := &p.exposure
	e.turn = semaphore.NewWeighted(1)
	e.isStartOpen.Store(o.InStepLog != 0 || o.IsSealed)
	e.until.Store(uint64(everything))
	var parted parting
	if b, err := atomicfile.Read(p.cfg.FS, p.exposedPath()); err == nil && len(b) == exposedBytes {
		e.until.Store(binary.BigEndian.Uint64(b))
		e.taker.Store(binary.BigEndian.Uint64(b[8:]))
		parted = parting{binary.BigEndian.Uint64(b[16:]), msgstore.Position(binary.BigEndian.Uint64(b[24:]))}
	}
	switch {
	case o.InStepLog != 0 && e.until.Load() == 0: // with a report to apply, the last write could have the holder's version of a job
		parted = parting{o.InStepLog, o.Position}
	case parted.at < p.cfg.Store.Lineage().Copied || parted.at > o.Position: // the store has been in step since, or was replaced
		parted = parting{}
	}
	e.parting.Store(&parted)
}

// FindExposed returns the position up to which the holder may have handed out stored work without reporting it, or 0 if it cannot
// have handed out any.
func (p *Primary) FindExposed() msgstore.Position {
	if p.exposure.isStartOpen.Load() {
		return everything
	}
	return msgstore.Position(p.exposure.until.Load())
}

// FindTaker returns the node to which the work was exposed, or 0. The replica may have moved to another holder since.
func (p *Primary) FindTaker() message.NodeID { return message.NodeID(p.exposure.taker.Load()) }

// EndExposure records that the store has applied the holder's report, or does without it. The caller ends ctx in Host.OnTakeover,
// and the call has no effect afterwards.
func (p *Primary) EndExposure(ctx context.Context) error {
	defer lock(p.exposure.turn)()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	p.exposure.isStartOpen.Store(false)
	p.exposure.taker.Store(0)
	p.exposure.parting.Store(new(parting))
	return p.writeExposure(0)
}

// closeStart precedes the deletion of in-step, after which no later process could tell how the previous one has ended. A node that
// needs a majority has recorded Behind by then, so it knows of any takeover. Another node has to assume one.
func (p *Primary) closeStart() (err error) {
	defer lock(p.exposure.turn)()
	if p.exposure.isStartOpen.Load() && p.mayHaveHiddenTakeover {
		err = p.raiseExposure(max(p.firstPosition, p.gate.state().accepted))
	}
	if err == nil {
		p.exposure.isStartOpen.Store(false)
	}
	return err
}

// exposeTakeover precedes the next log, with which the metadata and the holder forget the takeover.
func (p *Primary) exposeTakeover(t Takeover) {
	defer lock(p.exposure.turn)()
	if p.exposure.isStartOpen.Load() { // the store has not been alone, so it takes the state of the replica
		p.exposure.parting.Store(new(parting))
	}
	if err := p.raiseExposure(t.Position); err != nil {
		p.cfg.Logger.Warn("could not record that the second copy was used; jobs can repeat if this node restarts without its holder", "error", err)
	}
}

// raiseExposure takes 0 for an unknown position. The caller has locked turn.
func (p *Primary) raiseExposure(until msgstore.Position) error {
	if r, _ := p.cfg.Metadata.Replica(p.cfg.Self); !p.cfg.Metadata.IsMember(p.FindTaker()) {
		p.exposure.taker.Store(uint64(r.Holder))
	}
	if known := msgstore.Position(p.exposure.until.Load()); until != 0 && known != everything {
		until = max(until, known)
	}
	if until != 0 && p.writeExposure(until) == nil {
		return nil
	}
	// A missing file exposes everything. That is always safe, and needs no free space.
	p.exposure.until.Store(uint64(everything))
	return p.deleteFile(p.exposedPath())
}

// writeExposure changes the file if necessary. The caller has locked turn.
func (p *Primary) writeExposure(until msgstore.Position) error {
	if p.exposure.until.Load() == uint64(until) {
		return nil
	}
	err := atomicfile.MkdirAll(p.cfg.FS, p.cfg.Dir, 0o750)
	if err == nil {
		var content []byte
		parted := p.exposure.parting.Load()
		for _, n := range []uint64{uint64(until), p.exposure.taker.Load(), parted.log, uint64(parted.at)} {
			content = binary.BigEndian.AppendUint64(content, n)
		}
		err = atomicfile.Replace(p.cfg.FS, p.exposedPath(), content)
	}
	if err != nil { // the content is unknown, so the next call has to write
		until = everything
	}
	p.exposure.until.Store(uint64(until))
	return err
}

// A node that starts alone keeps its store, although the last write before its crash may be only there, or only in the replica. If that
// write has moved a job, the two sides have the job under different names. The parting lets the holder find such jobs when it is back.

// parting is the end of a series of logs, as the first process after the crash has found it. It is stored with the exposure, and ends
// with it. The zero value stands for none.
type parting struct {
	log uint64
	at  msgstore.Position
}

// FindUnconfirmed returns the groups from before the crash that the replica may lack.
func (p *Primary) FindUnconfirmed() msgstore.Positions {
	if parted := p.exposure.parting.Load(); parted.log != 0 {
		return findTail(p.cfg.Store.Lineage().Copied, parted.at)
	}
	return msgstore.Positions{}
}

// findTail returns the groups that follow a position in a store that was opened at another one. A crash can leave the first half
// of a further group, whose position the next process skips.
func findTail(after, openedAt msgstore.Position) msgstore.Positions {
	return msgstore.Positions{After: after, Until: openedAt + 1}
}

// addParting completes a request of a store that may be kept.
func (p *Primary) addParting(req *clusterpb.HoldRequest) (err error) {
	parted := p.exposure.parting.Load()
	req.PartedLog, req.PartedAt = parted.log, uint64(parted.at)
	if parted.log != 0 && req.GetLog() == 0 {
		req.KeptSegments, err = p.cfg.Host.DescribeSegments()
	}
	return err
}

// findFirstPosition returns the position at which a store was first opened after the last group of a log. A later start has another
// position, which says nothing about that group.
func findFirstPosition(req *clusterpb.HoldRequest, log uint64) msgstore.Position {
	if req.GetPartedLog() != 0 && protocol.IsSameSeries(req.GetPartedLog(), log) {
		return msgstore.Position(req.GetPartedAt())
	}
	return msgstore.Position(req.GetFirstPosition())
}

// awaitParting returns when the holder has had its chance to name the jobs that both sides have moved, or is out of reach. Until
// then, no such job may leave its queue.
func (p *Primary) awaitParting(ctx context.Context) error {
	isOver := p.await(ctx, func() bool {
		r, _ := p.cfg.Metadata.Replica(p.cfg.Self)
		isPending := p.exposure.parting.Load().log != 0 && !p.hasAskedHolder.Load()
		return !isPending || !p.cfg.canAsk(r.Holder) || !p.cfg.Port.IsUp(r.Holder)
	})
	if !isOver {
		return ctx.Err()
	}
	return nil
}

// findTakenTwice returns the jobs that this node has taken from the replica, although a write that only the store has had moved them.
// The caller has locked control.
func (r *storedReplica) findTakenTwice(req *clusterpb.HoldRequest, t Takeover) ([]byte, error) {
	isParted := req.GetLog() == 0 && req.GetPartedLog() != 0 && protocol.IsSameSeries(req.GetPartedLog(), t.Log)
	if !isParted || msgstore.Position(req.GetPartedAt()) < t.Position {
		return nil, nil
	}
	var jobs []byte
	err := r.readCheckpoint(req.GetStore(), "taken", func(dir string) error {
		found, err := r.cfg.Host.FindTakenTwice(r.node, dir, req.GetKeptSegments())
		if err == nil {
			jobs = found
		}
		return err
	})
	if err == nil && len(jobs) > 0 {
		err = r.cfg.Host.ConfirmRescue() // the caller deletes its versions
	}
	return jobs, err
}
