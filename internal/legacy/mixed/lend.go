package mixed

import (
	"maps"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// This file lends jobs to the members on old nodes, and grants room in their name.

const (
	// oldRun marks the loans to clean members on old nodes. The run of a process is always odd.
	oldRun ticket.Run = 2
	// window limits the jobs on their way to a member, together with those that a clean member holds. An old node does not report
	// when a durable member has finished a job.
	window = 32
	// noMember is not a client id [MQTT-1.5.4-2]. An old node gives a spooled job for it to any member.
	noMember = "\x00"
)

// borrower is a member on an old node.
type borrower struct {
	node     message.NodeID
	key      group.Key
	clientID string
}

// holding counts the unfinished jobs of a clean member. last is the latest loan that its node has accepted.
type holding struct {
	jobs int
	last ticket.ID
}

// loan is a job that was sent to an old node.
type loan struct {
	to  borrower
	job msgstore.Stored
	// isKept: the job stays in its outbox until the old node sends noteDelete.
	isKept, isCounted bool
}

// SendNotes implements group.Cluster. It answers the questions for an old node.
func (a *Adapter) SendNotes(node message.NodeID, notes []byte, w wake.Waker, onLost func()) bool {
	if !a.isOld(node) {
		return a.Router.SendNotes(node, notes, w, onLost)
	}
	go a.cfg.Txns.Do(func(tx *txn.Tx) {
		for key, clientID := range group.ListQuestions(notes) {
			b := borrower{node, key, clientID}
			a.grant(tx, b, a.held[b].last)
		}
	})
	return true
}

func (a *Adapter) grant(tx *txn.Tx, b borrower, last ticket.ID) {
	a.groups.RecordCredit(tx, b.node, b.key, b.clientID, oldRun, dispatch.Credit{Room: max(window-a.held[b].jobs, 0), Last: last})
}

// sendJob is SendOffer for a job. Each attempt has its own message id, because an old node would confuse a job that has returned to
// its group with the earlier attempt.
func (a *Adapter) sendJob(node message.NodeID, o *outbox.Offer, w wake.Waker, done func(outbox.Answer)) bool {
	m, e := *o.Message, o.Entries[0].Entry
	m.ID = a.cfg.NewID()
	f := a.newDirect(&m, &e)
	if e.To.ClientID == "" {
		f.Session.ClientID, f.Spooled = noMember, true
	} else {
		f.RefuseIfOffline, f.Clean = true, o.Kind == outbox.ToGroups
	}
	l := &loan{
		to:  borrower{node, group.Key{Mountpoint: m.Mountpoint, Name: e.Group, Filter: e.Filter}, e.To.ClientID},
		job: msgstore.Stored{Message: o.Message, Entry: e}, isKept: f.Clean && min(f.QoS, m.QoS) > 0,
	}
	if l.isKept {
		a.loans.Store(m.ID, l) // noteDelete can overtake the answer
	}
	err := a.cfg.Port.TrySend(node, f, w, peer.ReplyFunc(func(code peer.Code, err error) {
		a.cfg.Txns.Do(func(tx *txn.Tx) { a.onJobAnswer(tx, m.ID, l, answerOf(code, err), done) })
	}))
	if err != nil {
		a.loans.Delete(m.ID)
	}
	return err == nil
}

func (a *Adapter) onJobAnswer(tx *txn.Tx, id message.ID, l *loan, result outbox.Answer, done func(outbox.Answer)) {
	b, last := l.to, l.job.Entry.Job.DispatchID
	if result != outbox.Accepted {
		a.loans.Delete(id)
	}
	switch result {
	case outbox.Accepted:
		if _, l.isCounted = a.loans.Load(id); l.isCounted {
			a.held[b] = holding{a.held[b].jobs + 1, last}
		} else if !l.isKept {
			a.settle(tx, l)
		}
		a.grant(tx, b, last)
	case outbox.Refused: // the member gets no room until the partition asks again
		a.groups.RecordCredit(tx, b.node, b.key, b.clientID, oldRun, dispatch.Credit{Last: last})
		a.groups.TakeBack(tx, &l.job, false)
		tx.OnDurable(func(tx *txn.Tx) {
			a.settle(tx, l)
			tx.Reply(func(error, wake.Waker) { done(outbox.Accepted) })
		})
		return
	case outbox.Unknown:
	}
	tx.Reply(func(error, wake.Waker) { done(result) })
}

// settle deletes a job that waits for its settlement in an outbox of this node or of a stand-in.
func (a *Adapter) settle(tx *txn.Tx, l *loan) {
	a.groups.RecordSettled(tx, l.to.node, l.job.Entry.Ticket.ID)
}

// finishLoan handles noteDelete.
func (a *Adapter) finishLoan(tx *txn.Tx, id message.ID) {
	value, _ := a.loans.LoadAndDelete(id)
	l, ok := value.(*loan)
	if !ok {
		return
	}
	if a.settle(tx, l); !l.isCounted {
		return
	}
	h := a.held[l.to]
	if a.held[l.to] = (holding{h.jobs - 1, h.last}); h.jobs <= 1 {
		delete(a.held, l.to)
	}
	a.grant(tx, l.to, h.last)
}

// OnLinkDown forgets the loans to a node. Their outbox takes them back or offers them again.
func (a *Adapter) OnLinkDown(node message.NodeID) {
	a.cfg.Txns.Do(func(*txn.Tx) {
		maps.DeleteFunc(a.held, func(b borrower, _ holding) bool { return b.node == node })
		for id, value := range a.loans.Range {
			if l, ok := value.(*loan); ok && l.to.node == node && l.isCounted {
				a.loans.Delete(id)
			}
		}
	})
}

// HasEnded implements outbox.Network. A loan to a clean member on an old node ends with the link.
func (a *Adapter) HasEnded(t outbox.Target, to msgstore.Address) bool {
	if t.Kind == outbox.ToGroups && to.Stamp == uint64(oldRun) {
		return !a.cfg.Port.IsUp(t.Node) || !a.isOld(t.Node)
	}
	return a.Router.HasEnded(t, to)
}

// TakeBack is outbox.Config.OnJobUndelivered. An old node does not settle its loans when it stops, so even a QoS 2 job that may have
// reached its member is lent again.
func (a *Adapter) TakeBack(tx *txn.Tx, kind outbox.Kind, job *msgstore.Stored, mayHaveArrived bool) {
	a.groups.OnUndelivered(tx, kind, job, mayHaveArrived && job.Entry.To.Stamp != uint64(oldRun))
}

// KnowsAllMembers implements group.Cluster. An old node does not announce that it closes its connections, so a group without members
// keeps its jobs until all nodes are upgraded.
func (a *Adapter) KnowsAllMembers() bool {
	return a.cfg.Meta.SupportsSeals() && a.Router.KnowsAllMembers()
}
