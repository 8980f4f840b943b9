package session

import (
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/netio"
)

// maxDeferred limits the deferred packets of a connection, in bytes. Beyond it the client is not
// read.
const maxDeferred = 256 << 10

// maxSubscribeBatch limits the SUBSCRIBEs that share one command of the cluster. Each takes almost 1 KB while it is
// handled, which is fifty times the size of a small one in maxDeferred.
const maxSubscribeBatch = 1024

// deferredPackets are packets that wait for the cluster, in the order of their arrival: SUBSCRIBE and UNSUBSCRIBE,
// and all packets behind them whose order matters, because many clients publish without waiting for SUBACK.
// PINGREQ and acknowledgements are handled at once. A goroutine handles the deferred packets, in turns with the
// reader, and ends with the last one.
type deferredPackets struct {
	done latch.Latch // closed when no packet is left, or the connection has ended
	// hasOthers: not all packets have been SUBSCRIBE or UNSUBSCRIBE. Only the reader uses it.
	hasOthers bool
	// delayed is a PUBLISH that precedes data and waits for room, or nil.
	delayed    atomic.Pointer[delayedPublish]
	hasDelayed bool // delayed has ever been set; guarded by packetsLock
	roomWait
	// lacksIdentifiers says that the first packet is a resent QoS 2 packet, and waits for awaitIdentifiers. Only the goroutine uses it.
	lacksIdentifiers bool
	// lacksTrust says that the client may have left for another node, so all packets wait for verifyOwner. Only the goroutine uses it.
	lacksTrust bool

	packetsLock chan struct{}  // taken by the goroutine that handles packets; guards the fields below
	closed      bool           // done is closed or will be at once
	data        []byte         // the encoded packets
	charged     int            // bytes of data in Budget.Incoming; see chargeDeferred
	parked      int            // see tryPark
	pubrels     map[uint16]int // number of QoS 2 PUBLISHes in data by packet identifier; a PUBREL must stay behind them
}

// maxPingPause limits the time until a paused reader learns, from a failed write, that its client has gone.
const maxPingPause = 5 * time.Second

// readerState says what the reader of a connection does while packets are deferred.
type readerState uint32

const (
	readerRuns readerState = iota
	// readerPaused: it waits for all deferred packets, so it would not notice an acknowledgement or the end of the connection.
	readerPaused
	// readerEnded: it has seen DISCONNECT or the end of the connection.
	readerEnded
)

// lock takes packetsLock. It is a channel because its holder may wait for the disk, and the virtual time of tests
// stands still while a goroutine waits for a mutex.
func (d *deferredPackets) lock()   { d.packetsLock <- struct{}{} }
func (d *deferredPackets) unlock() { <-d.packetsLock }

// lockPackets begins a round of the reader, when the goroutine for deferred packets does not handle any.
func (c *conn) lockPackets() {
	if d := c.deferred; d != nil {
		d.lock()
		if d.closed {
			d.unlock()
			c.deferred = nil
		}
	}
	c.round.Begin(&c.Writer)
}

func (c *conn) unlockPackets() {
	c.round.Flush()
	c.releaseBatch()
	if c.deferred != nil {
		c.deferred.unlock()
	}
}

// hasToWait reports whether the reader must defer a packet. handleOrDefer has a short form of it.
func (c *conn) hasToWait(p packet.Packet) bool {
	d := c.deferred
	switch p := p.(type) {
	case *packet.Publish:
		return d != nil || c.isPaused() || !c.hasIdentifiersFor(p) || !c.renewTrust()
	case *packet.Subscribe, *packet.Unsubscribe:
		return c.isAttached()
	case *packet.Ack:
		releasesDeferredPublish := d != nil && p.Kind == packet.TypePubrel && d.pubrels[p.PacketID] > 0
		return releasesDeferredPublish || !c.hasIdentifiersFor(p)
	case *packet.Pingreq:
		return false
	case *packet.Disconnect: // the subscriptions of a clean session end with it
		return d != nil && (d.hasOthers || c.expiry > 0)
	}
	return d != nil
}

// deferPacket stores a packet that has to wait. If there is no room, or the packet is DISCONNECT, it first waits until all deferred
// packets are handled. The packet then usually need not wait any more, and the caller has to handle it.
func (c *conn) deferPacket(p packet.Packet, raw []byte) (isDeferred bool) {
	if d := c.deferred; d != nil {
		_, isLast := p.(*packet.Disconnect)
		waitsLong := !isLast && d.hasDelayed && c.version != packet.V5
		if waitsLong && len(d.data) < maxDeferredForConsumer && c.tryPark(d, len(raw)) { // to see its PINGREQ and its DISCONNECT
			d.add(p, raw)
			return true
		}
		if waitsLong && c.parkIfLarge(d, len(raw)) {
			c.releasePartial()
		}
		isFull := len(d.data) > 0 && len(d.data)+len(raw) > maxDeferred
		if isLast || isFull && !c.mustReadOn(d) {
			state := readerPaused
			if isLast {
				state = readerEnded
			}
			c.round.Yield()
			d.unlock()
			c.awaitDeferred(state)
			if c.closed.Load() || !c.hasToWait(p) {
				return c.closed.Load()
			}
		}
	}
	c.startDeferring().add(p, raw)
	if len(raw) > maxDeferred {
		c.chargeDeferred(len(raw))
	}
	return true
}

func (c *conn) startDeferring() *deferredPackets {
	if c.deferred == nil {
		d, dec := &deferredPackets{packetsLock: make(chan struct{}, 1)}, c.dec.Clone()
		d.lock() // until the reader's round ends
		c.deferred = d
		c.spawn(func() { c.handleDeferred(d, &dec) })
	}
	return c.deferred
}

func (d *deferredPackets) add(p packet.Packet, raw []byte) {
	d.data = append(d.data, raw...)
	switch p := p.(type) {
	case *packet.Subscribe, *packet.Unsubscribe:
		return
	case *packet.Publish:
		if p.QoS == 2 {
			if d.pubrels == nil {
				d.pubrels = map[uint16]int{}
			}
			d.pubrels[p.PacketID]++
		}
	}
	d.hasOthers = true
}

// awaitDeferred returns when all deferred packets are handled, or the connection has ended. The
// reader calls it between its rounds.
func (c *conn) awaitDeferred(state readerState) {
	d := c.deferred
	if d == nil {
		return
	}
	c.busy.Store(true) // the keep-alive must not run while the client is not read
	d.reader.Store(uint32(state))
	var pings <-chan time.Time
	if state == readerPaused && c.keepAlive > 0 && d.delayed.Load() != nil {
		pings = time.Tick(min(c.keepAlive/2, maxPingPause))
	}
	for {
		select {
		case <-d.done.Done():
			c.deferred = nil
			return
		case <-pings: // the client's PINGREQ is behind the packets that are not read, and so is the end of its connection
			c.send(wake.Waker{}, &packet.Pingresp{})
		}
	}
}

// handleDeferred handles the deferred packets as soon as the cluster allows it.
func (c *conn) handleDeferred(d *deferredPackets, dec *packet.Decoder) {
	defer d.done.Close()
	for {
		if delayed := d.delayed.Load(); delayed != nil {
			c.publishDelayed(&d.roomWait, delayed)
			d.delayed.Store(nil)
		}
		changes, finished := c.handleReady(d, dec)
		switch {
		case finished:
			return
		case d.delayed.Load() != nil:
		case d.lacksTrust:
			c.verifyOwner()
		case d.lacksIdentifiers:
			c.awaitIdentifiers(d)
		case len(changes) == 0:
			c.m.awaitPublishPause(c.ctx, c.settings)
		default:
			if p, ok := changes[0].(*packet.Unsubscribe); ok {
				c.processUnsubscribe(p)
			} else {
				c.processSubscribes(changes)
			}
		}
	}
}

// handleReady handles deferred packets up to the next one that has to wait. It returns an UNSUBSCRIBE or consecutive
// SUBSCRIBEs, which share one command of the cluster; the caller applies them without the lock. Without any, a
// PUBLISH is delayed. finished: no packet is left, or the connection has ended.
func (c *conn) handleReady(d *deferredPackets, dec *packet.Decoder) (changes []packet.Packet, finished bool) {
	d.lock()
	defer d.unlock()
	defer func() {
		d.closed = finished
		if finished {
			d.data = nil // d stays until the next packet
		}
		c.releaseDeferred(d)
		c.unpark(d)
		if finished && d.hasDelayed && c.intake.Load() == intakeOpen { // a connection that is about to be closed would lose its jobs
			c.attachment.SetPublishing(false)
		}
	}()
	d.lacksTrust = len(d.data) > 0 && !c.closed.Load() && !c.renewTrust()
	if d.lacksTrust {
		return nil, false
	}
	c.round.Begin(&c.Writer)
	defer c.releaseBatch()
	defer c.round.Flush()
	var share netio.Share
	for handled := 0; len(d.data) > 0 && !c.closed.Load() && d.delayed.Load() == nil; {
		p, n, err := dec.Decode(d.data)
		if err != nil || p == nil { // impossible, since the reader could decode it
			c.fail(packet.UnspecifiedError, "")
			break
		}
		switch p.(type) {
		case *packet.Subscribe:
			changes, d.data = append(changes, p), d.data[n:]
			if len(changes) < maxSubscribeBatch {
				continue
			}
		case *packet.Unsubscribe:
			if len(changes) == 0 {
				changes, d.data = append(changes, p), d.data[n:]
			}
		}
		d.lacksIdentifiers = len(changes) == 0 && !c.hasIdentifiersFor(p)
		if d.lacksIdentifiers || len(changes) > 0 {
			return changes, false
		}
		if p, ok := p.(*packet.Publish); ok {
			if c.m.isPausedBy(c.m.publishPause.Load(), c.settings) {
				return nil, false
			}
			if p.QoS == 2 {
				d.pubrels[p.PacketID]--
				if d.pubrels[p.PacketID] == 0 {
					delete(d.pubrels, p.PacketID)
				}
			}
		}
		if !c.handlePacket(p) {
			break
		}
		d.data = d.data[n:]
		handled++
		if c.round.IsFull(handled) {
			c.round.Restart(&c.Writer, &share)
			handled = 0
		}
	}
	return changes, (len(changes) == 0 || c.closed.Load()) && d.delayed.Load() == nil
}
