package replica

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
)

// This file performs the actions of protocol/primary_move.go, for which a second stream runs beside the first.

// startNextStream begins a log that gets all groups, although none waits for it.
func (p *Primary) startNextStream(a protocol.StartNextLog) {
	s, ctx := p.newStream(protocol.StartLog{Holder: a.Holder, Log: a.Log, SentLog: a.SentLog})
	s.checkedLog = a.CheckedLog
	s.recorded.Close()
	p.next = s
	p.gate.update(func() { p.gate.next = s })
	go s.run(ctx)
	p.writeEmptyGroup()
}

func (p *Primary) stopNextStream() {
	if s := p.next; s != nil {
		p.gate.update(func() {
			p.gate.next, p.gate.isJoint = nil, false
			p.gate.updateAccepted()
		})
		s.close()
		p.next = nil
	}
}

// joinNextStream reports whether both holders have accepted a new group. Further groups then wait for both.
func (p *Primary) joinNextStream(ctx context.Context) bool {
	// A holder whose metadata still says MayGoAlone could take over without the metadata, and so even after the move.
	applied := p.cfg.Metadata.Applied()
	if _, err := p.placement.describeHolder(ctx, p.stream.holder, &clusterpb.DescribeHolderRequest{Applied: applied}); err != nil {
		return false
	}
	p.gate.update(func() { p.gate.isJoint = true })
	position := p.gate.findNextPosition()
	p.writeEmptyGroup()
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Host.Settings().Timeout/2) // a late group would be blamed on the present holder
	defer cancel()
	if p.await(ctx, func() bool { return p.gate.state().accepted >= position }) {
		return true
	}
	p.gate.update(func() {
		p.gate.isJoint = false
		p.gate.updateAccepted()
	})
	return false
}

// switchStream ends the first stream, and puts the second in its place.
func (p *Primary) switchStream() {
	former := p.stream
	p.stream, p.next = p.next, nil
	p.gate.update(func() {
		p.gate.stream, p.gate.next = p.stream, nil
		p.gate.isJoint = false
		p.gate.updateAccepted()
	})
	former.close()
	p.cfg.Logger.Info("the second copy of the message store has moved to another node",
		"from", p.cfg.Metadata.NameOf(former.holder), "holder", p.cfg.Metadata.NameOf(p.stream.holder))
}

func (p *Primary) readNextStream() protocol.Stream {
	switch s := p.next; {
	case s == nil:
		return protocol.StreamFailing
	case s.hasEnded.Load():
		return protocol.StreamEnded
	case !s.isWorking():
		return protocol.StreamFailing
	case !s.log.isShort():
		return protocol.StreamLagging
	}
	return protocol.StreamWorking
}

// hasRoomForMove keeps a move, which is never urgent, from filling the disk of the next holder.
func hasRoomForMove(space *clusterpb.MeasureSpaceResponse, storeBytes int64) bool {
	return space.GetSize() == 0 || space.GetFree()-space.GetMinFree() >= 2*storeBytes
}
