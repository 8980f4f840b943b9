package broker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// openMetadata opens this node's replica of the metadata.
func (b *Broker) openMetadata() error {
	if err := b.upgrader.convertMetadataLogs(); err != nil {
		return err
	}
	if err := b.newMetadataRepair().CheckOverlay(); err != nil {
		return fmt.Errorf("could not check the metadata in %s: %w", b.id.dir, err)
	}
	gate := metadataGate{port: b.port, reach: b.reach}
	layer := b.port.StreamLayer()
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: layer, ServerAddressProvider: b.port,
		MaxPool: 3, MaxRPCsInFlight: 1, Timeout: 10 * time.Second, Logger: logging.HCLog(b.log.With("part", "raft")),
	})
	b.onClose(func() { _ = transport.Close() })
	store, err := meta.Open(meta.Config{
		Dir: b.id.dir, Disk: b.sys.Disk, NodeID: b.id.node, Name: b.name, Address: b.address, Version: version.String(),
		Incarnation: b.id.incarnation, MaySwapAddresses: len(seeds(b.cfg)) > 0, IsWitness: b.cfg.IsWitness(), Zone: b.cfg.String("cluster.zone"),
		OnIncarnation: func(n uint32) {
			if err := b.id.setIncarnation(n); err != nil {
				b.runState.fail(err)
			}
			id := b.port.Identity()
			id.Incarnation = n
			b.port.SetIdentity(id)
		},
		Transport: transport,
		Interrupt: b.port.InterruptRaft,
		Clock:     b.clock,
		Offset:    b.sys.Offset,
		Dial:      gate.dial,
		Observer:  &b.metaEvents, HasCommittedRetained: b.metaEvents.hasCommittedRetained, Logger: b.log.With("part", "meta"), Metrics: b.metrics,
		NetsplitGrace: b.cfg.Duration("netsplit_grace"), LeaderTimeout: b.cfg.Duration("metadata.leader_timeout"), MayContinueAlone: b.settings.servesAlone,
		IsCutOff:    gate.isCutOff,
		IsHeard:     func(node message.NodeID) bool { return b.port.IsHeard(node) },
		IsLoading:   func() bool { return !b.runState.isLoaded.Load() },
		JoinTimeout: b.cfg.Duration("max_joining_time"), MaxPending: b.cfg.Int("metadata.max_pending_commands"),
		TrailingBytes: max(b.cfg.Bytes("metadata.max_trailing_bytes"), 1),
		SnapshotBytes: b.cfg.Bytes("metadata.snapshot_min_bytes"), MaxOverlay: b.cfg.Int("metadata.max_overlay_commands"),
		MaxTombstones: b.cfg.Int("metadata.max_tombstones"), FirstLevel: b.firstLevel, MaxLevel: b.sys.MaxLevel,
		Caller: func(ctx context.Context) (message.NodeID, bool) {
			who, ok := peer.CallerFrom(ctx)
			return who.Node, ok
		},
		OnRemoved: b.runState.markLeft,
		OnFatal:   b.restoration.onMetadataFailed,
	})
	if msgstore.IsFileDamaged(err) {
		return repairMetadata(err, b.id.dir, b.newMetadataRepair, b.log, b.waiting)
	} else if err != nil {
		return fmt.Errorf("could not open the metadata in %s: %w", b.id.dir, err)
	}
	b.meta = store
	b.onClose(func() {
		if err := store.Close(); err != nil && !b.runState.hasLeft() {
			b.log.Warn("the metadata store did not close cleanly", "error", err)
		}
	})
	if err := store.CheckUniqueName(); err != nil {
		return err
	}
	if err := store.CheckRole(); err != nil {
		return err
	}
	b.settings.setWitness(store.HasWitness())
	if store.AwaitsLevel() {
		return b.upgrader.checkMemberVersions(store.Members())
	}
	return nil
}

// eventBuffer passes the events of the metadata store to its observers. The observers are created with the
// store, which already sends events. So the buffer keeps events until the observers are attached, and
// passes them on in order.
type eventBuffer struct {
	mu sync.Mutex
	// reset, if there was one, and later changes are separate from quorum, which a reset does not
	// contain.
	reset, quorum func(meta.Observer)
	kept          []func(meta.Observer)
	observers     []meta.Observer
	// router reports whether retained messages are being committed; nil before it exists.
	router atomic.Pointer[router.Router]
}

// hasCommittedRetained is meta.Config.HasCommittedRetained.
func (e *eventBuffer) hasCommittedRetained() bool {
	r := e.router.Load()
	return r != nil && r.HasCommittedRetained()
}

// notify returns false if no observer is attached. The caller has locked e.mu.
func (e *eventBuffer) notify(fn func(meta.Observer)) bool {
	for _, o := range e.observers {
		fn(o)
	}
	return e.observers != nil
}

// attach adds the observers. They get each change in that order.
func (e *eventBuffer) attach(observers ...meta.Observer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.observers = observers
	for _, fn := range append([]func(meta.Observer){e.quorum, e.reset}, e.kept...) {
		if fn != nil {
			e.notify(fn)
		}
	}
	e.quorum, e.reset, e.kept = nil, nil, nil
}

// Apply implements meta.Observer.
func (e *eventBuffer) Apply(index uint64, events []state.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	fn := func(o meta.Observer) { o.Apply(index, events) }
	if !e.notify(fn) {
		e.kept = append(e.kept, fn)
	}
}

// Reset implements meta.Observer. It contains all earlier changes.
func (e *eventBuffer) Reset(index uint64, v *state.View) {
	e.mu.Lock()
	defer e.mu.Unlock()
	fn := func(o meta.Observer) { o.Reset(index, v) }
	if !e.notify(fn) {
		e.reset, e.kept = fn, nil
	}
}

// Quorum implements meta.Observer.
func (e *eventBuffer) Quorum(ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	fn := func(o meta.Observer) { o.Quorum(ok) }
	if !e.notify(fn) {
		e.quorum = fn
	}
}
