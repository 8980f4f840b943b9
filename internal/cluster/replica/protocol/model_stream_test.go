package protocol_test

import (
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

type streamState uint8

const (
	collecting streamState = iota // also without a log
	asking
	agreed // the holder has agreed, but has confirmed nothing yet
	working
	ended
	outdated
)

func (s streamState) toProtocol() protocol.Stream {
	switch s {
	case working:
		return protocol.StreamWorking
	case ended:
		return protocol.StreamEnded
	case outdated:
		return protocol.StreamRefused
	}
	return protocol.StreamFailing
}

func streamSteps() []step {
	return []step{
		{"ask the holder to follow", work, 0, (*model).askToFollow},
		{"send", work, 0, (*model).sendLog},
		{"confirm", work, 0, func(m *model) bool {
			if p := &m.w.primary; p.stream == working && m.isFollowed() {
				p.accepted = max(p.accepted, m.w.replica.position)
			}
			return true
		}},
		{"notice the failure", work, 0, func(m *model) bool {
			p := &m.w.primary
			isSending := p.run == running && (p.stream == agreed || p.stream == working)
			if isSending && (!m.isFollowed() || p.isSealed) { // a node that stops closes its links
				p.stream = asking
			}
			return true
		}},
	}
}

func (m *model) startStream(a protocol.StartLog) {
	w, p := &m.w, &m.w.primary
	p.stream, p.unsent = collecting, 0
	p.log, p.after = compactLog(a.Log), uint8(a.After)
	p.sentLog, p.checkedLog = compactLog(a.SentLog), 0
	if a.After != 0 {
		p.unsent = w.store.messages
	}
	w.lastLog = max(w.lastLog, p.log&seriesMask)
}

func (m *model) isFollowed() bool {
	log, h := m.w.primary.log, m.holderMachine()
	ignoresEnd := m.removed == endOfLog && m.w.replicaLog == log
	return m.isLinked() && (h.Follows(expandLog(log)) || ignoresEnd)
}

func (m *model) callHold(log uint8) protocol.Answer {
	p, l := &m.w.primary, m.lineage()
	req := protocol.HoldRequested{Store: l.Store, Copied: l.Copied}
	if log == 0 {
		m.w.holder.hasCompared, p.isUncompared = true, false
		if m.machine().MayKeepStore() && m.removed != rescueBeforeReport {
			req.FirstPosition = msgstore.Position(p.firstPosition)
		}
	} else {
		req.Log, req.After = expandLog(log), msgstore.Position(p.after)
		req.FirstPosition, req.SentLog = msgstore.Position(p.firstPosition), expandLog(p.sentLog)
		req.CheckedLog = expandLog(p.checkedLog)
	}
	m.removeFromRequest(&req)
	answer := m.stepHolder(req)
	m.reportTakeover(answer.Takeover)
	return answer
}

func (m *model) reportTakeover(t protocol.Takeover) {
	if t.Log != 0 {
		t.Basis = 0
		m.w.primary.reported = compactTakeover(t)
	}
}

func (m *model) askToFollow() bool {
	p := &m.w.primary
	hasBegun := !p.wantsEmptyCommit || p.commit.position != 0 && !p.isOpen
	isDue := p.stream == asking && hasBegun && !p.isSealed
	if !isDue || !m.isLinked() || !m.isHolderFree() || m.w.record.log != p.log {
		return false
	}
	if p.isOpen && !m.w.record.isBehind && m.removed != behindBeforeCatchUp {
		return false
	}
	switch answer := m.callHold(p.log); {
	case protocol.IsOutdated(m.lineage(), answer.Required):
		p.stream = outdated
	case answer.HasLogEnded:
		p.stream = ended
	default:
		p.stream = agreed
	}
	return true
}

// sendLog gives the holder all commits, including one that is not on the primary's disk yet. The first request is confirmed at once.
func (m *model) sendLog() bool {
	w, p := &m.w, &m.w.primary
	if p.stream != agreed && p.stream != working || !m.isFollowed() {
		return false
	}
	head := m.head()
	hasGap := w.replica.position < max(p.accepted, p.after) && w.isReplicaReset
	switch {
	case w.replicaLog != p.log || hasGap:
		m.syncCommit() // a checkpoint is durable
		w.replicaLog, w.replicaCopied = p.log, w.holder.followerCopied
		p.unsent = 0
		m.stepHolder(protocol.SnapshotInstalled{Log: expandLog(p.log)})
	case w.replica.position != head.position:
		head.messages = w.replica.messages | head.messages&^p.unsent
		w.replicaCopied = max(w.replicaCopied, head.formerCopied)
		m.logf("replica", "stores position %d", head.position)
	default:
		head = w.replica
	}
	w.replica, w.isReplicaReset, w.hasLeft = head, false, false
	if p.stream == agreed {
		p.stream, p.accepted = working, max(p.accepted, head.position)
	}
	return true
}
