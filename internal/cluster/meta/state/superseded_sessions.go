package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// connection is a registration in the overlay, followed by the commands for its session up to the next registration. Those commands
// name the epoch of the registration, so they can only be deleted together with it.
type connection []*Journalled

// sessionOperation is an operation that concerns one session.
type sessionOperation interface {
	GetMountpoint() string
	GetClient() string
}

func sessionOf(op sessionOperation) message.SessionID {
	return message.SessionID{Mountpoint: op.GetMountpoint(), ClientID: op.GetClient()}
}

// groupConnections returns the connections of each session, in order.
func groupConnections(journal []Journalled) map[message.SessionID][]connection {
	sessions := map[message.SessionID][]connection{}
	for i := range journal {
		j := &journal[i]
		op, ok := operationOf(j.Command).(sessionOperation)
		if !ok || j.IsSuperseded {
			continue
		}
		id := sessionOf(op)
		switch list := sessions[id]; {
		case j.Command.GetRegister() != nil && j.Succeeded:
			sessions[id] = append(list, connection{j})
		case len(list) > 0:
			list[len(list)-1] = append(list[len(list)-1], j)
		}
	}
	return sessions
}

func (c connection) registration() *metapb.Register { return c[0].Command.GetRegister() }

func (c connection) markSuperseded() {
	for _, j := range c {
		j.IsSuperseded = true
	}
}

// connectionEffect describes the changes of a connection that outlast it.
type connectionEffect struct {
	// isPinned: the connection has a command that must stay.
	isPinned bool
	// changesSession: a registration that resumes the session would not undo all its commands.
	changesSession bool
	endsSession    bool
	leavesWill     bool
	// hasExpired: the session has ended with ExpiryStamp.
	hasExpired bool
}

func (c connection) findEffect() connectionEffect {
	will := c.registration().GetWill()
	e := connectionEffect{isPinned: c[0].IsPinned || c.registration().GetIfEpoch() != nil, leavesWill: will != nil}
	for _, j := range c[1:] {
		e.isPinned = e.isPinned || j.IsPinned
		switch op := operationOf(j.Command).(type) {
		case *metapb.JoinShared, *metapb.LeaveShared: // memberships end with the connection
		case *metapb.DropWill:
			e.leavesWill = e.leavesWill && op.GetToken() != will.GetToken()
		case *metapb.Subscribe, *metapb.Unsubscribe, *metapb.NoteUser, *metapb.SetHalf:
			e.changesSession = true
		case *metapb.Release:
			e.changesSession = e.changesSession || op.GetDurable() != c.registration().GetDurable()
			e.endsSession = e.endsSession || j.Succeeded && !op.GetDurable()
		case *metapb.DeleteSession:
			e.changesSession, e.endsSession = true, e.endsSession || j.Succeeded
			e.hasExpired = e.hasExpired || j.Succeeded && isLocalExpiry(j.Command)
			e.isPinned = e.isPinned || op.GetEpoch() == nil // it applies to a session on another node too
		default:
			e.isPinned = true
		}
	}
	return e
}

// markTransientSessions marks the connections of sessions that both began and ended in the journal, and returns the others.
func markTransientSessions(connections []connection) (kept []connection) {
	begin := -1 // of the present session in kept, if all its connections may be deleted
	for _, c := range connections {
		if c[0].CreatedSession {
			begin = len(kept)
		}
		kept = append(kept, c)
		switch e := c.findEffect(); {
		case e.isPinned:
			begin = -1
		case begin >= 0 && kept[begin][0].IsRevived && !e.hasExpired:
			// If a leader has the registration, it needs the end too. It would ignore an expiry.
		case begin >= 0 && e.endsSession && !e.leavesWill:
			for _, ended := range kept[begin:] {
				ended.markSuperseded()
			}
			kept, begin = kept[:begin], -1
		}
	}
	return kept
}

// markReplacedConnections marks the connections whose whole effect the next one repeats or undoes. The first connection stays,
// because it takes the session from its former owner. Those that create a session are left to markTransientSessions.
func markReplacedConnections(connections []connection) {
	for i := 1; i < len(connections)-1; i++ {
		c, next := connections[i], connections[i+1].registration()
		r, e := c.registration(), c.findEffect()
		if e.isPinned || next.GetIfEpoch() != nil || slices.ContainsFunc(connections[i:i+2], func(c connection) bool { return c[0].CreatedSession }) {
			continue
		}
		isRepeated := !r.GetCleanStart() && r.GetDurable() && next.GetDurable() && proto.Equal(r.GetUser(), next.GetUser())
		if next.GetCleanStart() || isRepeated && !e.changesSession {
			c.markSuperseded()
		}
	}
}
