package simulation

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// evidence collects the facts that the checker requires before it excuses a message.
type evidence struct {
	mu sync.Mutex
	record.Evidence
	// names includes the ids that a node had before it was wiped.
	names map[message.NodeID]string
}

// Evidence returns the observations so far. It is empty without Options.CollectsEvidence.
func (c *Cluster) Evidence() record.Evidence {
	e := &c.evidence
	e.mu.Lock()
	defer e.mu.Unlock()
	return record.Evidence{
		Entries: slices.Clone(e.Entries), Merges: slices.Clone(e.Merges), Dispatches: slices.Clone(e.Dispatches), Drops: slices.Clone(e.Drops),
		Placements: slices.Clone(e.Placements), Outages: slices.Clone(e.Outages), Holdings: slices.Clone(e.Holdings), Refusals: slices.Clone(e.Refusals),
		Releases: slices.Clone(e.Releases), Returns: slices.Clone(e.Returns), Starts: slices.Clone(e.Starts), CatchUps: slices.Clone(e.CatchUps),
		Ends: slices.Clone(e.Ends), Moves: slices.Clone(e.Moves), Waits: slices.Clone(e.Waits),
	}
}

// witness observes one process of a node.
type witness struct {
	n    *Node
	host *endpoint
	// placed has the text of the last placement of each client. evidence.mu guards it.
	placed map[string]string
	// linkLostAt has a record.Time for each node id.
	linkLostAt sync.Map
	// hadCopy: the second copy was current at the last sample.
	hadCopy bool
}

// Apply implements meta.Observer.
func (w *witness) Apply(_ uint64, events []state.Event) {
	for _, e := range events {
		if changed, ok := e.(state.SessionChanged); ok && changed.New != nil {
			w.recordPlacement(changed.New)
		}
	}
}

// Reset implements meta.Observer.
func (w *witness) Reset(_ uint64, v *state.View) {
	v.Sessions(message.SessionID{}, func(s *state.Session) bool {
		w.recordPlacement(s)
		return true
	})
}

// Quorum implements meta.Observer.
func (*witness) Quorum(bool) {}

func (w *witness) recordPlacement(s *state.Session) {
	if !s.Durable || w.host.dead.Load() {
		return
	}
	e, h := &w.n.c.evidence, w.n.c.History
	e.mu.Lock()
	defer e.mu.Unlock()
	p := record.Placement{At: h.Now(), SeenBy: w.n.Name, Client: s.ID.ClientID, Owner: e.names[s.Owner], Forgotten: s.Forgotten}
	for _, source := range s.Sources {
		p.Sources = append(p.Sources, e.names[source.Node])
	}
	var copied []string
	for _, q := range s.Copied {
		copied = append(copied, e.names[q.Node])
	}
	text := fmt.Sprintf("owner %s, sources %v, copied %v, forgotten %d", p.Owner, p.Sources, copied, p.Forgotten)
	if w.placed[p.Client] == text {
		return
	}
	w.placed[p.Client] = text
	e.Placements = append(e.Placements, p)
	if p.Owner == p.SeenBy {
		h.Add(p.Client, "%s", text)
	}
}

// nameClient removes the random part from the id of a built-in member, so that all its sessions have one history.
func nameClient(id string) string {
	if strings.HasPrefix(id, message.WorkerPrefix) {
		return path.Dir(id)
	}
	return id
}

func (w *witness) OnAccepted(id message.SessionID, m *message.Message) {
	if w.host.hasLostDisk.Load() {
		return
	}
	e, h := &w.n.c.evidence, w.n.c.History
	h.Add(nameClient(id.ClientID), "queued %s on %s", Unpad(m.Payload), w.n.Name)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.Entries = append(e.Entries, record.Entry{At: h.Now(), Node: w.n.Name, Client: nameClient(id.ClientID), Payload: string(Unpad(m.Payload))})
}

func (w *witness) OnMerged(id message.SessionID, m *message.Message, isWaiting bool) {
	if w.host.hasLostDisk.Load() {
		return
	}
	e, h := &w.n.c.evidence, w.n.c.History
	h.Add(nameClient(id.ClientID), "queued %s on %s %s", Unpad(m.Payload), w.n.Name, map[bool]string{false: "by a merge", true: "until a merge"}[isWaiting])
	e.mu.Lock()
	defer e.mu.Unlock()
	entry := record.Entry{At: h.Now(), Node: w.n.Name, Client: nameClient(id.ClientID), Payload: string(Unpad(m.Payload))}
	e.Merges = append(e.Merges, record.Merge{Entry: entry, IsWaiting: isWaiting})
}

func (w *witness) OnEarly(id message.SessionID, awaited message.NodeID) {
	const maxPause = 500 * time.Millisecond // a queue judges its early message more often
	e, h := &w.n.c.evidence, w.n.c.History
	e.mu.Lock()
	defer e.mu.Unlock()
	wait := record.Wait{Interval: record.Interval{From: h.Now(), To: h.Now()}, Node: w.n.Name, Client: id.ClientID, Awaited: e.names[awaited]}
	for i, o := range slices.Backward(e.Waits) {
		if o.Node == wait.Node && o.Client == wait.Client && o.Awaited == wait.Awaited && o.To >= wait.From-maxPause {
			e.Waits[i].To = wait.To
			return
		}
	}
	h.Add(wait.Client, "waits on %s for older messages from %s", wait.Node, wait.Awaited)
	e.Waits = append(e.Waits, wait)
}

func (w *witness) OnDispatched(to dispatch.Member, m *message.Message) {
	if w.host.hasLostDisk.Load() {
		return
	}
	e, h := &w.n.c.evidence, w.n.c.History
	e.mu.Lock()
	defer e.mu.Unlock()
	h.Add(nameClient(to.ClientID), "dispatched %s from %s to %s", Unpad(m.Payload), w.n.Name, e.names[to.Node])
	e.Dispatches = append(e.Dispatches, record.Dispatch{
		At: h.Now(), Dispatcher: w.n.Name, Node: e.names[to.Node], Client: nameClient(to.ClientID), Payload: string(Unpad(m.Payload)),
	})
}

func (w *witness) OnReturned(member string, m *message.Message) {
	w.recordFate(&w.n.c.evidence.Returns, "returns", member, m)
}

func (w *witness) OnEnded(member string, m *message.Message) {
	w.recordFate(&w.n.c.evidence.Ends, "ends", member, m)
}

func (w *witness) recordFate(list *[]record.Entry, verb, member string, m *message.Message) {
	if w.host.hasLostDisk.Load() {
		return
	}
	e, h := &w.n.c.evidence, w.n.c.History
	h.Add(nameClient(member), "%s %s on %s", verb, Unpad(m.Payload), w.n.Name)
	e.mu.Lock()
	defer e.mu.Unlock()
	*list = append(*list, record.Entry{At: h.Now(), Node: w.n.Name, Client: nameClient(member), Payload: string(Unpad(m.Payload))})
}

func (w *witness) OnRefused(by dispatch.Member, m *message.Message) {
	e, h := &w.n.c.evidence, w.n.c.History
	e.mu.Lock()
	defer e.mu.Unlock()
	h.Add(nameClient(by.ClientID), "refuses %s on %s", Unpad(m.Payload), e.names[by.Node])
	e.Refusals = append(e.Refusals, record.Entry{At: h.Now(), Node: e.names[by.Node], Client: nameClient(by.ClientID), Payload: string(Unpad(m.Payload))})
}

func (w *witness) OnReleased(m *message.Message) {
	if w.host.hasLostDisk.Load() {
		return
	}
	e, h := &w.n.c.evidence, w.n.c.History
	h.Add(w.n.Name, "releases %s", Unpad(m.Payload))
	e.mu.Lock()
	defer e.mu.Unlock()
	e.Releases = append(e.Releases, record.Entry{At: h.Now(), Node: w.n.Name, Payload: string(Unpad(m.Payload))})
}

func (w *witness) OnMoved(group string, m *message.Message) {
	if w.host.hasLostDisk.Load() {
		return
	}
	e, h := &w.n.c.evidence, w.n.c.History
	h.Add(w.n.Name, "moves %s", Unpad(m.Payload))
	e.mu.Lock()
	defer e.mu.Unlock()
	e.Moves = append(e.Moves, record.Move{Moment: record.Moment{At: h.Now(), Node: w.n.Name}, Group: group, Payload: string(Unpad(m.Payload))})
}

// recordLink records the outages that can fall between two samples.
func (w *witness) recordLink(node message.NodeID, isUp bool) {
	e, now := &w.n.c.evidence, w.n.c.History.Now()
	if !isUp {
		w.linkLostAt.Store(node, now)
	} else if at, ok := w.linkLostAt.Load(node); ok && now-at.(record.Time) <= sampleInterval {
		e.mu.Lock()
		peer := e.names[node]
		e.mu.Unlock()
		w.recordOutage(record.NoLink, peer)
	}
}

func (w *witness) recordDrop(x loss.Loss) {
	if w.host.hasLostDisk.Load() {
		return
	}
	e, h := &w.n.c.evidence, w.n.c.History
	d := record.Drop{At: h.Now(), Node: w.n.Name, Reason: x.Reason.String(), Client: nameClient(x.Client.ClientID)}
	if x.Message != nil {
		d.Payload = string(Unpad(x.Message.Payload))
	}
	h.Add(d.Node, "drops %s for %q: %s", d.Payload, d.Client, d.Reason)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.Drops = append(e.Drops, d)
}

// attach observes a broker that is about to run, until ctx ends.
func (w *witness) attach(ctx context.Context, p broker.Parts) {
	p.Losses.Observe(w.recordDrop)
	e := &w.n.c.evidence
	e.mu.Lock()
	defer e.mu.Unlock()
	e.names[p.Node] = w.n.Name
	e.Starts = append(e.Starts, record.Moment{At: w.n.c.History.Now(), Node: w.n.Name})
	w.n.c.wg.Go(func() {
		for cadence.Sleep(ctx, sampleInterval) {
			w.sampleOutages()
			w.sampleStart(p)
		}
	})
}

// sampleInterval is the precision of outages.
const sampleInterval = 100 * time.Millisecond

func (w *witness) sampleOutages() {
	p, ok := w.n.Inspect()
	if w.n.defects.hasFailed.Swap(false) || ok && p.Store.Err() != nil {
		w.recordOutage(record.NoDisk, "")
	}
	if !ok {
		return
	}
	for _, r := range p.Meta.Replicas() {
		w.recordHolding(r)
	}
	if st := p.Meta.Status(); !st.Quorum || st.Provisional {
		w.recordOutage(record.NoQuorum, "")
	} else if !p.Meta.HasLease() {
		w.recordOutage(record.NoLease, "")
	}
	if w.n.c.o.Settings["message_store.copies"] != "1" && !w.n.IsWitness && !p.Replica.IsCurrent() {
		w.recordOutage(record.NoCopy, "")
	}
	w.recordCopy(p.Replica.IsCurrent())
	if p.Port.IsIsolated() {
		w.recordOutage(record.Aside, "client")
	}
	for _, other := range w.n.c.Nodes {
		if p.Port.IsIsolated() && other != w.n {
			w.recordOutage(record.Aside, other.Name)
		}
		if o, runs := other.Inspect(); runs && other != w.n {
			if _, isMember := p.Meta.Member(o.Node); isMember && !p.Port.IsUp(o.Node) {
				w.recordOutage(record.NoLink, other.Name)
			}
		}
	}
}

// sampleStart covers a process that does not serve yet, but already stores the messages of other nodes.
func (w *witness) sampleStart(p broker.Parts) {
	if _, serves := w.n.Inspect(); serves || w.host.dead.Load() {
		return
	}
	if r, ok := p.Meta.Replica(p.Node); ok && r.Behind {
		w.recordOutage(record.NoCopy, "")
	}
}

// recordOutage extends an outage to the next sample, or begins one at the previous sample.
func (w *witness) recordOutage(lack record.Lack, peer string) {
	e, now := &w.n.c.evidence, w.n.c.History.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, o := range slices.Backward(e.Outages) {
		if o.Lack == lack && o.Node == w.n.Name && o.Peer == peer && o.To >= now-sampleInterval {
			e.Outages[i].To = now + sampleInterval
			return
		}
	}
	around := record.Interval{From: now - sampleInterval, To: now + sampleInterval}
	e.Outages = append(e.Outages, record.Outage{Interval: around, Lack: lack, Node: w.n.Name, Peer: peer})
}

func (w *witness) recordCopy(isCurrent bool) {
	e := &w.n.c.evidence
	e.mu.Lock()
	defer e.mu.Unlock()
	if isCurrent && !w.hadCopy {
		e.CatchUps = append(e.CatchUps, record.Moment{At: w.n.c.History.Now(), Node: w.n.Name})
	}
	w.hadCopy = isCurrent
}

// recordHolding bridges the times in which no node is running.
func (w *witness) recordHolding(r state.Replica) {
	e, now := &w.n.c.evidence, w.n.c.History.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	h := record.Holding{Interval: record.Interval{From: now - sampleInterval, To: now + sampleInterval}, Node: e.names[r.Node], Holder: e.names[r.Holder]}
	if i := slices.IndexFunc(e.Holdings, func(o record.Holding) bool { return o.Node == h.Node && o.Holder == h.Holder }); i >= 0 {
		e.Holdings[i].To = h.To
	} else {
		e.Holdings = append(e.Holdings, h)
	}
}
