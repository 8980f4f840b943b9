package group

import (
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A job that returns stays on its member's node, so a partition does not see when the jobs that it has dispatched are finished. With
// by_topic it keeps a claim for them, until that node reports that it has no such job any more. A job waits only for older jobs, so
// two nodes never wait for each other. Claims are only in memory, and end when their node is unreachable: a failed node costs order.

// claim stands for the jobs of a topic that this partition has dispatched to one member, and that may be unfinished.
type claim struct {
	worker *dispatch.Worker
	// first and last are the times at which the oldest and the newest of these jobs were accepted.
	first, last ticket.Time
	// dispatchID identifies the latest of these jobs. If it has passed an outbox, target and ticket identify its entry there.
	dispatchID, ticket ticket.ID
	target             outbox.Target
	// wasAttempted: the jobs had returned to this node, so another one may have a claim for them too.
	wasAttempted bool
	// isRecent: a job was dispatched since the last tick.
	isRecent bool
}

// claimant is a claim, as the node of its member knows it.
type claimant struct {
	node       message.NodeID
	member     uint64
	dispatchID ticket.ID
	last       ticket.Time
}

// noJob is the time of the oldest job if there is none.
const noJob ticket.Time = math.MaxInt64

// addClaim records a dispatched job. It returns nil if the member's node could not report on it.
func (p *partition) addClaim(w *dispatch.Worker, job *msgstore.Stored, wasAttempted bool) *claim {
	if w.Node != p.m.cfg.Self && !p.m.areAllUpgraded() {
		return nil
	}
	f, j := p.topics.openFlow(dispatch.HashTopic(job.Message.Topic)), &job.Entry.Job
	at := slices.IndexFunc(f.claims, func(c *claim) bool { return c.worker == w && c.wasAttempted == wasAttempted })
	if at < 0 {
		at, f.claims = len(f.claims), append(f.claims, &claim{worker: w, first: noJob, wasAttempted: wasAttempted})
	}
	c := f.claims[at]
	c.first, c.last = min(c.first, j.Since), max(c.last, j.Since)
	c.dispatchID, c.isRecent = j.DispatchID, true
	return c
}

// recordInFlight records a job that has reached a member on this node.
func (p *partition) recordInFlight(tx *txn.Tx, dispatcher message.NodeID, topic uint64, job inFlightJob) {
	f := p.topics.openFlow(topic)
	f.inFlight = append(f.inFlight, job)
	if dispatcher == p.m.cfg.Self { // the flow itself shows where the job is from now on
		p.applyReport(tx, f, job.member, job.dispatchID, noJob)
	} else if p.m.areAllUpgraded() {
		f.addClaimant(claimant{node: dispatcher, member: job.member, dispatchID: job.dispatchID, last: job.since})
	}
}

func (p *partition) forgetInFlight(tx *txn.Tx, topic uint64, dispatchID ticket.ID) {
	if f := p.topics.flows[topic]; f != nil {
		f.inFlight = slices.DeleteFunc(f.inFlight, func(job inFlightJob) bool { return job.dispatchID == dispatchID })
		p.topics.markChanged(f)
		p.schedule(tx)
	}
}

func (f *flow) addClaimant(c claimant) {
	at := slices.IndexFunc(f.claimants, func(o claimant) bool { return o.node == c.node && o.member == c.member })
	if at < 0 {
		f.claimants = append(f.claimants, c)
		return
	}
	c.last = max(c.last, f.claimants[at].last)
	f.claimants[at] = c
}

// findOldest returns the time of the oldest job that may have arrived with a dispatch, and is unfinished here or on a further node.
func (f *flow) findOldest(dispatchID ticket.ID) ticket.Time {
	oldest := noJob
	if len(f.attempted) > 0 {
		oldest = f.attempted[0].since
	}
	for _, job := range f.inFlight {
		oldest = min(oldest, job.since)
	}
	for _, c := range f.claims {
		if c.wasAttempted && c.dispatchID.Time > dispatchID.Time { // an earlier claim may be the one that waits for the asking node
			oldest = min(oldest, c.first)
		}
	}
	return oldest
}

// answerClaimants tells the nodes whose jobs are finished.
func (p *partition) answerClaimants(tx *txn.Tx, f *flow) {
	f.claimants = slices.DeleteFunc(f.claimants, func(c claimant) bool {
		if f.findOldest(c.dispatchID) <= c.last {
			return false
		}
		p.sendTopicNote(tx, noteTopicReport, f.topic, c, f.findOldest(c.dispatchID))
		return true
	})
}

// applyReport shortens or ends the claims on a member, unless they include a job that was dispatched later.
func (p *partition) applyReport(tx *txn.Tx, f *flow, member uint64, dispatchID ticket.ID, oldest ticket.Time) {
	f.claims = slices.DeleteFunc(f.claims, func(c *claim) bool {
		if c.worker.Hash() == member && c.dispatchID.Run == dispatchID.Run && c.dispatchID.Time <= dispatchID.Time {
			c.first = max(c.first, oldest)
		}
		return c.first > c.last
	})
	p.topics.markChanged(f)
	p.schedule(tx)
}

// maxClaimChecks limits the flows that one tick looks at. Their order is random, so each gets its turn.
const maxClaimChecks = 1024

// checkClaims asks about claims that have lasted for a whole tick, because a report may be lost, or a job may never have arrived.
func (p *partition) checkClaims(tx *txn.Tx) {
	checked := 0
	for _, f := range p.topics.flows {
		checked++
		if checked > maxClaimChecks {
			return
		}
		for _, c := range slices.Clone(f.claims) {
			p.checkClaim(tx, f, c)
		}
	}
}

func (p *partition) checkClaim(tx *txn.Tx, f *flow, c *claim) {
	node, member := c.worker.Node, c.worker.Hash()
	isHere := node == p.m.cfg.Self
	switch {
	case c.isRecent:
		c.isRecent = false
	case !isHere && !p.m.cfg.Cluster.CanDispatchTo(node):
		p.applyReport(tx, f, member, c.dispatchID, noJob)
	case p.m.cfg.Outboxes.IsUnderway(tx, c.target, c.ticket):
	case isHere:
		p.applyReport(tx, f, member, c.dispatchID, noJob)
	default:
		p.sendTopicNote(tx, noteTopicQuestion, f.topic, claimant{node: node, member: member, dispatchID: c.dispatchID}, c.last)
	}
}

// sendTopicNote sends claim.last with a question, and the result of findOldest with a report.
func (p *partition) sendTopicNote(tx *txn.Tx, kind, topic uint64, to claimant, at ticket.Time) {
	n := p.m.notesFor(tx, to.node)
	n.hints = appendMember(n.hints, kind, p.key, "")
	n.hints = to.dispatchID.AppendBinary(fields.AppendNumbers(n.hints, topic, to.member, uint64(at)))
}

func (m *Manager) receiveTopicNote(tx *txn.Tx, from message.NodeID, kind uint64, r *fields.Reader) {
	k, _ := readMember(r)
	topic, member, at, dispatchID := r.Number(), r.Number(), ticket.Time(r.Number()), ticket.ReadID(r)
	if r.Err != nil {
		return
	}
	p := m.findPartition(k)
	f := p.topics.openFlow(topic)
	if kind == noteTopicReport {
		p.applyReport(tx, f, member, dispatchID, at)
		return
	}
	c := claimant{node: from, member: member, dispatchID: dispatchID, last: at}
	oldest := f.findOldest(dispatchID)
	p.sendTopicNote(tx, noteTopicReport, topic, c, oldest)
	if oldest <= c.last {
		f.addClaimant(c)
	}
	p.topics.deleteIfUnused(f)
}
