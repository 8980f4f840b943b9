package group

import (
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/group/lending"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A job that returns stays on its member's node, so a partition does not see when the jobs that it has lent are finished. With
// by_topic it keeps a claim for them, until that node reports that it has no such job any more. A job waits only for older jobs, so
// two nodes never wait for each other. Claims are only in memory, and end when their node is unreachable: a failed node costs order.

// claim stands for the jobs of a topic that this partition has lent to one member, and that may be unfinished.
type claim struct {
	borrower *lending.Borrower
	// first and last are the times at which the oldest and the newest of these jobs were accepted.
	first, last ticket.Time
	// loan is the latest loan. If it has passed an outbox, target and ticket identify its entry there.
	loan, ticket ticket.ID
	target       outbox.Target
	// wasAttempted: the jobs had returned to this node, so another one may have a claim for them too.
	wasAttempted bool
	// isRecent: there was a loan since the last tick.
	isRecent bool
}

// creditor is a claim, as the node of its member knows it.
type creditor struct {
	node   message.NodeID
	member uint64
	loan   ticket.ID
	last   ticket.Time
}

// noJob is the time of the oldest job if there is none.
const noJob ticket.Time = math.MaxInt64

// addClaim records a loan. It returns nil if the member's node could not report on it.
func (p *partition) addClaim(b *lending.Borrower, job *msgstore.Stored, wasAttempted bool) *claim {
	if b.Node != p.m.cfg.Self && !p.m.cfg.AreAllUpgraded() {
		return nil
	}
	f, j := p.topics.openFlow(lending.HashTopic(job.Message.Topic)), &job.Entry.Job
	at := slices.IndexFunc(f.claims, func(c *claim) bool { return c.borrower == b && c.wasAttempted == wasAttempted })
	if at < 0 {
		at, f.claims = len(f.claims), append(f.claims, &claim{borrower: b, first: noJob, wasAttempted: wasAttempted})
	}
	c := f.claims[at]
	c.first, c.last = min(c.first, j.Since), max(c.last, j.Since)
	c.loan, c.isRecent = j.Loan, true
	return c
}

// recordHeld records a job that has reached a member on this node.
func (p *partition) recordHeld(tx *txn.Tx, lender message.NodeID, topic uint64, h heldJob) {
	f := p.topics.openFlow(topic)
	f.held = append(f.held, h)
	if lender == p.m.cfg.Self { // the flow itself shows where the job is from now on
		p.applyReport(tx, f, h.member, h.loan, noJob)
	} else if p.m.cfg.AreAllUpgraded() {
		f.addCreditor(creditor{node: lender, member: h.member, loan: h.loan, last: h.since})
	}
}

func (p *partition) forgetHeld(tx *txn.Tx, topic uint64, loan ticket.ID) {
	if f := p.topics.flows[topic]; f != nil {
		f.held = slices.DeleteFunc(f.held, func(h heldJob) bool { return h.loan == loan })
		p.topics.markChanged(f)
		p.schedule(tx)
	}
}

func (f *flow) addCreditor(c creditor) {
	at := slices.IndexFunc(f.creditors, func(o creditor) bool { return o.node == c.node && o.member == c.member })
	if at < 0 {
		f.creditors = append(f.creditors, c)
		return
	}
	c.last = max(c.last, f.creditors[at].last)
	f.creditors[at] = c
}

// findOldest returns the time of the oldest job that may have come with a loan, and is unfinished on this node or on a further one.
func (f *flow) findOldest(loan ticket.ID) ticket.Time {
	oldest := noJob
	if len(f.attempted) > 0 {
		oldest = f.attempted[0].since
	}
	for _, h := range f.held {
		oldest = min(oldest, h.since)
	}
	for _, c := range f.claims {
		if c.wasAttempted && c.loan.Time > loan.Time { // an earlier claim may be the one that waits for the asking node
			oldest = min(oldest, c.first)
		}
	}
	return oldest
}

// answerCreditors tells the nodes whose jobs are finished.
func (p *partition) answerCreditors(tx *txn.Tx, f *flow) {
	f.creditors = slices.DeleteFunc(f.creditors, func(c creditor) bool {
		if f.findOldest(c.loan) <= c.last {
			return false
		}
		p.sendTopicNote(tx, noteTopicReport, f.topic, c, f.findOldest(c.loan))
		return true
	})
}

// applyReport shortens or ends the claims on a member, unless they have had a later loan.
func (p *partition) applyReport(tx *txn.Tx, f *flow, member uint64, loan ticket.ID, oldest ticket.Time) {
	f.claims = slices.DeleteFunc(f.claims, func(c *claim) bool {
		if c.borrower.Hash() == member && c.loan.Run == loan.Run && c.loan.Time <= loan.Time {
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
		if checked++; checked > maxClaimChecks {
			return
		}
		for _, c := range slices.Clone(f.claims) {
			p.checkClaim(tx, f, c)
		}
	}
}

func (p *partition) checkClaim(tx *txn.Tx, f *flow, c *claim) {
	node, member := c.borrower.Node, c.borrower.Hash()
	isHere := node == p.m.cfg.Self
	switch {
	case c.isRecent:
		c.isRecent = false
	case !isHere && !p.m.cfg.Cluster.CanLendTo(node):
		p.applyReport(tx, f, member, c.loan, noJob)
	case p.m.cfg.Outboxes.IsUnderway(tx, c.target, c.ticket):
	case isHere:
		p.applyReport(tx, f, member, c.loan, noJob)
	default:
		p.sendTopicNote(tx, noteTopicQuestion, f.topic, creditor{node: node, member: member, loan: c.loan}, c.last)
	}
}

// sendTopicNote sends claim.last with a question, and the result of findOldest with a report.
func (p *partition) sendTopicNote(tx *txn.Tx, kind, topic uint64, to creditor, at ticket.Time) {
	n := p.m.notesFor(tx, to.node)
	n.hints = appendMember(n.hints, kind, p.key, "")
	n.hints = to.loan.AppendBinary(fields.AppendNumbers(n.hints, topic, to.member, uint64(at)))
}

func (m *Manager) receiveTopicNote(tx *txn.Tx, from message.NodeID, kind uint64, r *fields.Reader) {
	k, _ := readMember(r)
	topic, member, at, loan := r.Number(), r.Number(), ticket.Time(r.Number()), ticket.ReadID(r)
	if r.Err != nil {
		return
	}
	p := m.findPartition(k)
	f := p.topics.openFlow(topic)
	if kind == noteTopicReport {
		p.applyReport(tx, f, member, loan, at)
		return
	}
	c := creditor{node: from, member: member, loan: loan, last: at}
	oldest := f.findOldest(loan)
	p.sendTopicNote(tx, noteTopicReport, topic, c, oldest)
	if oldest <= c.last {
		f.addCreditor(c)
	}
	p.topics.deleteIfUnused(f)
}
