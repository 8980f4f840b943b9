package replica

import (
	"context"
	"encoding/binary"
	"math"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Stored work is exposed if the holder may have handed it out, and the store has not applied the holder's report. These are all states:
//
//	state      exposed work     the file exposed     in-step or seal   leaves by
//	undecided  everything       is from earlier      at the start      closeStart, EndExposure
//	total      everything       is missing, unknown  any               EndExposure, a successful write
//	partial    up to a position has that position    any               EndExposure
//	unexposed  none             has 0                any               exposeTakeover
//
// Only a process begins in undecided. A takeover that is reported meanwhile changes the file, but not the state.
type exposureState uint8

const (
	// undecided: the previous process has ended in step, and this one does not know yet whether the holder has taken over.
	undecided exposureState = iota
	total
	partial
	unexposed
)

// exposedFile has the position of the last exposed commit, and the holder of that time. A missing file exposes everything, so a full
// disk can always record a takeover by deleting it.
const (
	exposedFile  = "exposed"
	exposedBytes = 16
)

const everything msgstore.Position = math.MaxUint64

// exposure is immutable.
type exposure struct {
	state exposureState
	// until is the position in the file, or everything if that is not known.
	until msgstore.Position
	// taker is the holder to which the work was exposed. It stays after a change of holder, for as long as that node is a member,
	// because only that node can report what it has taken.
	taker message.NodeID
}

// decide returns the exposure in the state that its file describes.
func (e exposure) decide() exposure {
	switch e.until {
	case everything:
		e.state = total
	case 0:
		e.state = unexposed
	default:
		e.state = partial
	}
	return e
}

// exposureFile has the present exposure. It can be read at any time, and changes only while turn is locked.
type exposureFile struct {
	turn *semaphore.Weighted
	atomic.Pointer[exposure]
}

func (p *Primary) exposedPath() string { return p.cfg.FS.PathJoin(p.cfg.Dir, exposedFile) }

func (p *Primary) loadExposure(o protocol.Opening) {
	e := exposure{state: undecided, until: everything}
	if b, err := atomicfile.Read(p.cfg.FS, p.exposedPath()); err == nil && len(b) >= exposedBytes { // format 8 has two more fields
		e.until, e.taker = msgstore.Position(binary.BigEndian.Uint64(b)), message.NodeID(binary.BigEndian.Uint64(b[8:]))
	}
	if o.InStepLog == 0 && !o.IsSealed {
		e = e.decide()
	}
	p.exposure.turn = semaphore.NewWeighted(1)
	p.exposure.Store(&e)
}

// FindExposed returns the position up to which the holder may have handed out stored work without reporting it, or 0 if it cannot
// have handed out any.
func (p *Primary) FindExposed() msgstore.Position {
	if e := p.exposure.Load(); e.state != undecided {
		return e.until
	}
	return everything
}

// FindTaker returns the node to which the work was exposed, or 0. The replica may have moved to another holder since.
func (p *Primary) FindTaker() message.NodeID { return p.exposure.Load().taker }

// EndExposure records that the store has applied the holder's report, or does without it. The caller ends ctx in Host.OnTakeover,
// and the call has no effect afterwards.
func (p *Primary) EndExposure(ctx context.Context) error {
	defer lock(p.exposure.turn)()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	e, err := p.writeExposure(exposure{})
	p.exposure.Store(new(e.decide()))
	return err
}

// closeStart precedes the deletion of in-step, after which no later process could tell how the previous one has ended. A node that
// needs a majority has recorded Behind by then, so it knows of any takeover. Another node has to assume one.
func (p *Primary) closeStart() (err error) {
	defer lock(p.exposure.turn)()
	if p.exposure.Load().state == undecided && p.mayHaveHiddenTakeover {
		err = p.raiseExposure(max(p.firstPosition, p.gate.state().accepted))
	}
	if err == nil {
		p.exposure.Store(new(p.exposure.Load().decide()))
	}
	return err
}

// exposeTakeover precedes the next log, with which the metadata and the holder forget the takeover.
func (p *Primary) exposeTakeover(t Takeover) {
	defer lock(p.exposure.turn)()
	if err := p.raiseExposure(t.Position); err != nil {
		p.cfg.Logger.Warn("could not record that the second copy was used; jobs can repeat if this node restarts without its holder", "error", err)
	}
}

// raiseExposure takes 0 for an unknown position. The caller has locked turn.
func (p *Primary) raiseExposure(until msgstore.Position) (err error) {
	e := *p.exposure.Load()
	if r, _ := p.cfg.Metadata.Replica(p.cfg.Self); !p.cfg.Metadata.IsMember(e.taker) {
		e.taker = r.Holder
	}
	if until != 0 {
		if e.until == everything || e.until < until {
			e.until = until
		}
		e, err = p.writeExposure(e)
	}
	if until == 0 || err != nil { // deleting the file is always safe, and needs no free space
		e.until, err = everything, p.deleteFile(p.exposedPath())
	}
	if e.state != undecided {
		e = e.decide()
	}
	p.exposure.Store(&e)
	return err
}

// writeExposure changes the file if necessary, and returns what is known about it afterwards. The caller has locked turn.
func (p *Primary) writeExposure(e exposure) (exposure, error) {
	if e.until == p.exposure.Load().until {
		return e, nil
	}
	err := atomicfile.MkdirAll(p.cfg.FS, p.cfg.Dir, 0o750)
	if err == nil {
		content := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(e.until)), uint64(e.taker))
		err = atomicfile.Replace(p.cfg.FS, p.exposedPath(), content)
	}
	if err != nil {
		e.until = everything
	}
	return e, err
}
