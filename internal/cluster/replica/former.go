package replica

import (
	"context"
	"encoding/json"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// A node that has lost its metadata has a new id, and knows no member. If its store has crashed in step, it still has to compare that
// store with the replica before it uses it. So the store has a file that says where to ask.

// holderFile has a pairing as JSON.
const holderFile = "holder"

// pairing names a primary and its holder.
type pairing struct {
	Primary, Holder message.NodeID
	Name, Address   string // of the holder
}

func (p *Primary) holderPath() string { return p.cfg.FS.PathJoin(p.cfg.Dir, holderFile) }

func (p *Primary) loadPairing(o protocol.Opening) {
	content, err := atomicfile.Read(p.cfg.FS, p.holderPath())
	if err != nil || json.Unmarshal(content, &p.stored) != nil {
		p.stored = pairing{}
	}
	if p.stored.Primary != p.cfg.Self && o.InStepLog != 0 && !o.IsSealed {
		p.former = p.stored
	}
}

// storePairing brings the file up to date. After a failure, the next call tries again.
func (p *Primary) storePairing() {
	record, _ := p.cfg.Metadata.Replica(p.cfg.Self)
	holder, ok := p.cfg.Metadata.Member(record.Holder)
	if !ok {
		return
	}
	present := pairing{p.cfg.Self, holder.ID, holder.Name, holder.Address}
	if present == p.stored {
		return
	}
	content, err := json.Marshal(present)
	if err == nil && atomicfile.MkdirAll(p.cfg.FS, p.cfg.Dir, 0o750) == nil && atomicfile.Replace(p.cfg.FS, p.holderPath(), content) == nil {
		p.stored = present
	}
}

// HasCrashedUnderOtherID reports whether the last user of the store has crashed in step, and had other metadata than this process.
func (p *Primary) HasCrashedUnderOtherID() bool { return p.former.Holder != 0 }

// needsFormerHolder reports whether that crash still keeps the store from being used.
func (p *Primary) needsFormerHolder() bool {
	return p.HasCrashedUnderOtherID() && !p.checked.IsClosed()
}

// addFormerHolder replaces the missing record in a view. Nothing is known about the replica, except who holds it.
func (p *Primary) addFormerHolder(v *protocol.PrimaryView) {
	v.Record = state.Replica{Holder: p.former.Holder, Behind: true, MayGoAlone: true}
	v.HasFormerHolder, v.CanAskHolder = true, true
}

// dialFormerHolder returns a connection that ends with ctx. Whichever node has the address now can answer, because it may have lost its
// metadata too.
func (p *Primary) dialFormerHolder(ctx context.Context) (*grpc.ClientConn, error) {
	conn, _, err := p.cfg.Port.DialAddress(ctx, p.former.Address)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// formerID returns the value of the field former_node in a request.
func (p *Primary) formerID() uint64 {
	if !p.needsFormerHolder() {
		return 0
	}
	return uint64(p.former.Primary)
}
