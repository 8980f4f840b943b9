package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/group/jobkey"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// This file says which nodes have to answer about keys, and carries the questions and the answers.

// keyPeers are the other nodes that may have records of keys. Guarded by the transaction lock.
type keyPeers struct {
	m    *Manager
	list []Peer
	// edition changes with the set of these nodes, but not with their states. It is 0 until a group has needed the list.
	edition     uint64
	linkEdition uint64
	// covered are the nodes whose adopted replicas have all their records, so that this node answers for them.
	covered []message.NodeID
}

// followLinks precedes each decision, because a node may admit keys as soon as it has a link.
func (ps *keyPeers) followLinks() {
	if ps.edition == 0 || ps.linkEdition != ps.m.linkEdition.Load() {
		ps.read()
	}
}

func (ps *keyPeers) read() {
	ps.linkEdition = ps.m.linkEdition.Load()
	list := ps.m.cfg.Failover.ListPeers()
	if ps.edition == 0 || !slices.EqualFunc(list, ps.list, func(a, b Peer) bool { return a.Node == b.Node }) {
		ps.edition++
	}
	ps.list = list
}

func (ps *keyPeers) setCovered(node message.NodeID, isCovered bool) {
	ps.covered = slices.DeleteFunc(ps.covered, func(n message.NodeID) bool { return n == node })
	if isCovered {
		ps.covered = append(ps.covered, node)
	}
}

// needsAnswer reports whether a round has to wait for a node. It need not if the node has no link, and either this node answers for it
// from its replica, or an operator has released it.
func (ps *keyPeers) needsAnswer(p Peer) bool {
	isWrittenOff := p.State == GivenUp && p.IsReleased
	return p.State == Linked || !isWrittenOff && !slices.Contains(ps.covered, p.Node)
}

// lacksNode reports whether a node without a link may have unchecked jobs that this node has not taken over.
func (ps *keyPeers) lacksNode() bool {
	ps.followLinks()
	return slices.ContainsFunc(ps.list, func(p Peer) bool { return p.State != Linked && ps.needsAnswer(p) })
}

// answers is the state of a round.
type answers byte

const (
	answersComplete answers = iota
	// answersExpected: a node with a link has not answered yet.
	answersExpected
	// answersMissing: all those have, but none of them has answered for some other node.
	answersMissing
)

func (ps *keyPeers) judge(r *jobkey.Round) (state answers) {
	for _, p := range ps.list {
		switch {
		case r.HasAnswer(p.Node) || !ps.needsAnswer(p):
		case p.State == Linked:
			return answersExpected
		default:
			state = answersMissing
		}
	}
	return state
}

// askAboutKeys sends the question of the round to all nodes with a link that have not answered it.
func (p *partition) askAboutKeys(tx *txn.Tx) {
	k := &p.keys
	k.askedAt = tx.Now()
	for _, peer := range p.m.keyPeers.list {
		if peer.State != Linked || k.round.HasAnswer(peer.Node) {
			continue
		}
		n := p.m.notesFor(tx, peer.Node)
		n.hints = k.roundID.AppendBinary(appendMember(n.hints, noteKeyQuestion, p.key, ""))
		n.hints = fields.AppendNumbers(n.hints, uint64(p.findKeyWindow()), uint64(len(k.seqs)))
		for _, u := range k.round.Uses() {
			n.hints = u.AppendBinary(n.hints)
		}
	}
}

// receiveKeyQuestion answers the round of another node. If this node cannot answer at present, it sends nothing, and the other node asks
// again at its next tick.
func (m *Manager) receiveKeyQuestion(tx *txn.Tx, from message.NodeID, r *fields.Reader) {
	k, _ := readMember(r)
	round, window := ticket.ReadID(r), ticket.Time(r.Number())
	uses := make([]jobkey.Use, r.Count())
	for i := range uses {
		uses[i] = jobkey.ReadUse(r)
	}
	m.keyPeers.setCovered(from, false) // it may admit keys again, which its replica lacks
	if !slices.ContainsFunc(m.keyPeers.list, func(p Peer) bool { return p.Node == from && p.State == Linked }) {
		m.keyPeers.read()
	}
	if r.Err != nil || len(uses) == 0 || !m.cfg.Failover.AcceptsOffers() {
		return
	}
	p := m.findPartition(k)
	p.keys.keepRecordsFor(tx, uses[0].Since)
	answer := fields.AppendNumbers(round.AppendBinary(appendMember(nil, noteKeyAnswer, k, "")), uint64(len(m.keyPeers.covered)))
	for _, node := range m.keyPeers.covered {
		answer = fields.AppendNumbers(answer, uint64(node))
	}
	answer, hasRepeat, err := p.appendFindings(answer, from, uses, window)
	send := func(tx *txn.Tx) {
		n := m.notesFor(tx, from)
		n.hints = append(n.hints, answer...)
	}
	switch {
	case err != nil:
		p.logRead(err)
	case hasRepeat: // the other node deletes its job, so the first one has to be on both disks
		tx.Sync()
		tx.OnDurable(send)
	default:
		send(tx)
	}
}

// appendFindings appends the verdict, the index and the first job for each key that is not new, and then jobkey.New.
func (p *partition) appendFindings(b []byte, asker message.NodeID, uses []jobkey.Use, window ticket.Time) (_ []byte, hasRepeat bool, _ error) {
	for i, u := range uses {
		f, err := p.findKey(u, window)
		if err != nil {
			return nil, false, err
		}
		if f.Verdict == jobkey.Repeat {
			hasRepeat = true
		} else {
			f.Verdict = p.keys.round.Defend(u.Hash, p.m.cfg.Self, asker)
		}
		if f.Verdict != jobkey.New {
			b = fields.AppendNumbers(b, uint64(f.Verdict), uint64(i), uint64(f.First.UnixMicro), f.First.Digest)
		}
	}
	return fields.AppendNumbers(b, uint64(jobkey.New)), hasRepeat, nil
}

func (m *Manager) receiveKeyAnswer(tx *txn.Tx, from message.NodeID, r *fields.Reader) {
	k, _ := readMember(r)
	id, nodes := ticket.ReadID(r), []message.NodeID{from}
	for range r.Count() {
		nodes = append(nodes, message.NodeID(r.Number()))
	}
	p, round := m.partitions[k], new(jobkey.Round) // the answer to an earlier round is only skipped
	if p != nil && p.keys.segment != nil && p.keys.roundID == id {
		round = &p.keys.round
		p.schedule(tx)
	}
	for v := jobkey.Verdict(r.Number()); v != jobkey.New; v = jobkey.Verdict(r.Number()) {
		round.Record(r.Number(), jobkey.Finding{Verdict: min(v, jobkey.Repeat), First: message.JobID{UnixMicro: int64(r.Number()), Digest: r.Number()}})
	}
	if r.Err == nil {
		for _, node := range nodes {
			round.RecordAnswer(node)
		}
	}
}
