package replica

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// This file has the actions that precede the opening of the gate.

// Files of the primary in Config.Dir.
const (
	// inStepFile names a log whose holder has every batch that the store has answered. It is deleted before the gate opens.
	inStepFile = "in-step"
	// aloneFile exists while the store may have answered batches that no holder has been compared with. If such a store
	// turns out to be outdated, replacing it would lose messages.
	aloneFile = "alone"
)

func (p *Primary) inStepPath() string { return p.cfg.FS.PathJoin(p.cfg.Dir, inStepFile) }
func (p *Primary) alonePath() string  { return p.cfg.FS.PathJoin(p.cfg.Dir, aloneFile) }

func (p *Primary) writeAloneFile() error {
	if err := atomicfile.MkdirAll(p.cfg.FS, p.cfg.Dir, 0o750); err != nil {
		return err
	}
	return atomicfile.Replace(p.cfg.FS, p.alonePath(), nil)
}

func (p *Primary) deleteInStep() error {
	if err := p.closeStart(); err != nil {
		return err
	}
	return p.deleteFile(p.inStepPath())
}

// deleteFile returns nil when a file in Config.Dir is gone from the disk.
func (p *Primary) deleteFile(path string) error {
	err := p.cfg.FS.Remove(path)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = atomicfile.SyncDir(p.cfg.FS, p.cfg.Dir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// stallMemory is how long after a stall a failure of the log may be a result of it.
const stallMemory = 15 * time.Second

// noticeStall records the time if the process has stalled since the last call, or has disconnected because its disk hangs.
func (p *Primary) noticeStall() {
	if n := p.cfg.Stalls.Count(); n != p.stalls || p.cfg.Port.IsIsolated() {
		p.stalls, p.stalledAt = n, time.Now()
	}
}

// leaveLog tells the holder that this node is about to go alone, and learns of a takeover. It makes a new connection, because an
// old one may fail for a reason that has passed.
func (p *Primary) leaveLog(ctx context.Context, a protocol.LeaveLog) error {
	limit := min(p.cfg.Host.Settings().Timeout/4, callTimeout) // clients are waiting, and the holder has probably failed
	p.noticeStall()
	if time.Since(p.stalledAt) < stallMemory {
		limit = requestTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	address, ok := p.cfg.Port.Address(a.Holder)
	if !ok {
		return peer.ErrUnknownNode
	}
	conn, _, err := p.cfg.Port.DialAddress(ctx, address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	resp, err := clusterpb.NewReplicaServiceClient(conn).LeaveLog(ctx, &clusterpb.LeaveLogRequest{Log: a.Log})
	p.reportTakeover(takeoverFromPB(resp.GetFence()))
	return err
}

// reportTakeover passes a takeover to the next view. It ignores the zero value.
func (p *Primary) reportTakeover(t Takeover) {
	if t.Log != 0 {
		p.reported.Store(&t)
	}
}
