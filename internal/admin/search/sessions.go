// Package search finds the data for the lists of the admin API: the sessions of this node by client id, prefix,
// mountpoint or topic, and the routes of the cluster. It paces its reads so that they do not delay messages.
package search

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Scope restricts a search. A zero field does not restrict.
type Scope struct {
	ClientID   *string
	Mountpoint *string
	// Prefix begins the client id.
	Prefix string
	// From is where to begin, inclusive.
	From message.SessionID
	// LastClientID is where a search may end in each mountpoint, inclusive.
	LastClientID *string
	// Receives is a topic: only sessions with a subscription that matches it.
	Receives string
	// Accept reports which sessions are of interest, before anything of them is read.
	Accept func(message.SessionID) bool
	// IsConnected: only sessions with a connection are of interest.
	IsConnected bool
	// IsQuick: a person waits for the answer, which is one page.
	IsQuick bool
	// IsForJob: the search selects the sessions for a long job, so it may take longer and delay messages less.
	IsForJob bool
	// Count, if there is one, may be offered the number of rows of a session in
	// place of the session; when it takes that, nothing more is read of it.
	Count func(rows int) bool
}

// Finder finds sessions with their queue on this node, and routes.
type Finder struct {
	Self     message.NodeID
	Meta     *meta.Store
	Sessions *session.Manager
	Router   *router.Router
	Store    *msgstore.Store
}

// Each calls fn for the sessions of this node in the order of SessionID.Key. It follows the
// registry, which is sorted and can be read at any speed, and then reads each session, so it
// collects nothing.
func (f *Finder) Each(ctx context.Context, scope Scope, fn func(*session.Info) bool) error {
	if scope.Receives != "" {
		for _, id := range f.findReceivers(scope) {
			if i, ok := f.describe(id); ok && (ctx.Err() != nil || !fn(&i)) {
				break
			}
		}
		return ctx.Err()
	}
	if scope.ClientID != nil {
		for _, id := range f.candidateIDs(scope) {
			if i, ok := f.describe(id); ok && !fn(&i) {
				break
			}
		}
		return ctx.Err()
	}
	view := f.Meta.View()
	pace := f.choosePace(scope, view.SessionCount())
	f.scanRegistry(view, scope, func(id message.SessionID, s *state.Session) bool {
		switch {
		case !pace.step(ctx):
			return false
		case scope.Accept != nil && !scope.Accept(id), !f.hasQueueHere(s):
			return true
		}
		if scope.Count != nil || scope.IsConnected {
			n, ok := f.Sessions.CountConnections(id)
			if !ok || scope.IsConnected && n == 0 || scope.Count != nil && scope.Count(max(n, 1)) {
				return true
			}
		}
		i, ok := f.describe(id)
		return !ok || fn(&i)
	})
	return ctx.Err()
}

// choosePace returns the pace for a search through that many sessions.
func (f *Finder) choosePace(scope Scope, sessions int) *pace {
	switch {
	case scope.IsForJob:
		return newJobPace(sessions)
	case scope.IsQuick:
		p := newPace(sessions, quickBeats, quickBeat)
		p.traffic = f.Sessions.Traffic
		return p
	}
	return newPace(sessions, searchBeats, searchBeat)
}

// findReceivers returns the sessions of this node that receive messages of the scope's topic, in order.
func (f *Finder) findReceivers(scope Scope) []message.SessionID {
	var ids []message.SessionID
	for _, mp := range f.mountpoints(scope) {
		ids = append(ids, f.Router.Receivers(mp, scope.Receives)...)
	}
	return slices.DeleteFunc(ids, func(id message.SessionID) bool {
		return id.Mountpoint == scope.From.Mountpoint && id.ClientID < scope.From.ClientID || !strings.HasPrefix(id.ClientID, scope.Prefix) ||
			scope.ClientID != nil && id.ClientID != *scope.ClientID || scope.Accept != nil && !scope.Accept(id)
	})
}

// scanRegistry calls look for the sessions of the registry that a scope without a client id selects, in
// order, until it returns false. It reads only those with the scope's prefix.
func (f *Finder) scanRegistry(view *state.View, scope Scope, look func(message.SessionID, *state.Session) bool) {
	if scope.Mountpoint == nil && scope.Prefix == "" {
		view.SessionsByID(scope.From, look)
		return
	}
	for _, mp := range f.mountpoints(scope) {
		from := message.SessionID{Mountpoint: mp, ClientID: scope.Prefix}
		if mp == scope.From.Mountpoint {
			from.ClientID = max(from.ClientID, scope.From.ClientID)
		}
		more := true
		view.SessionsByID(from, func(id message.SessionID, s *state.Session) bool {
			if id.Mountpoint != mp || !strings.HasPrefix(id.ClientID, scope.Prefix) || scope.LastClientID != nil && id.ClientID > *scope.LastClientID {
				return false
			}
			more = look(id, s)
			return more
		})
		if !more {
			return
		}
	}
}

// mountpoints are those that a scope can mean, in order.
func (f *Finder) mountpoints(scope Scope) []string {
	if scope.Mountpoint != nil {
		return []string{*scope.Mountpoint}
	}
	return slices.DeleteFunc(f.Meta.View().Mountpoints(), func(mp string) bool { return mp < scope.From.Mountpoint })
}

// hasQueueHere reports whether this node has a queue of the session: as its owner, or
// because its owner has not taken all over.
func (f *Finder) hasQueueHere(s *state.Session) bool {
	return s.Owner == f.Self || s.HasSource(f.Self)
}

// candidateIDs are the sessions that a scope with a client id can mean, in order: one
// for each mountpoint.
func (f *Finder) candidateIDs(scope Scope) []message.SessionID {
	var ids []message.SessionID
	for _, mp := range f.mountpoints(scope) {
		ids = append(ids, message.SessionID{Mountpoint: mp, ClientID: *scope.ClientID})
	}
	return ids
}

// describe returns a session of this node. For an offline session it adds the user from the registry.
func (f *Finder) describe(id message.SessionID) (session.Info, bool) {
	i, ok := f.Sessions.Get(id)
	if ok && i.State != queue.Online {
		if s, ok := f.Meta.Session(id); ok && s.User != nil && s.User.Named && *s.User != *message.ImportUser() {
			i.LastUser = s.User.Name
		}
	}
	return i, ok
}

// Locate returns the names of the members that may have sessions of scope.ClientID. It is false
// while the registry may be stale.
func (f *Finder) Locate(scope Scope) ([]string, bool) {
	if !f.Meta.Status().IsConfirmed() {
		return nil, false // other members may have given it to themselves
	}
	var names []string
	for _, id := range f.candidateIDs(scope) {
		s, ok := f.Meta.Session(id)
		if !ok {
			continue
		}
		if m, ok := f.Meta.Member(s.Owner); ok {
			names = append(names, m.Name)
		}
		names = append(names, f.previousNodes(s)...)
	}
	return names, true
}

// Missing returns the names of the members from which a part of a session's queue may still come,
// oldest first.
func (f *Finder) Missing(id message.SessionID) []string {
	if s, ok := f.Meta.Session(id); ok {
		return f.previousNodes(s)
	}
	return nil
}

// previousNodes are the names of the other members that are sources of a session, oldest first.
func (f *Finder) previousNodes(s *state.Session) (names []string) {
	for _, src := range s.Sources {
		m, ok := f.Meta.Member(src.Node)
		if ok && src.Node != s.Owner && !slices.Contains(names, m.Name) { // it may have had the session more than once
			names = append(names, m.Name)
		}
	}
	return names
}

// Subscriptions returns those of one session.
func (f *Finder) Subscriptions(_ context.Context, id message.SessionID) ([]message.Subscription, error) {
	return f.Router.Subscriptions(id), nil
}

// maxMessages is how many messages of one queue a list shows.
const maxMessages = 1000

// ErrTooLarge is returned by Messages when the messages exceed the caller's limit.
var ErrTooLarge = errors.New("the total size of the messages in the queue exceeds the limit for this request")

// Messages returns the first stored messages of a queue, oldest first. maxBytes limits their total size, unless it is 0.
func (f *Finder) Messages(ctx context.Context, id message.SessionID, how msgstore.Inspection, maxBytes int) (out []msgstore.Stored, err error) {
	size := 0
	isTooLarge := func() bool { return maxBytes > 0 && size > maxBytes }
	err = f.Store.InspectQueue(id, 0, how, func(m msgstore.Inspected) bool {
		out, size = append(out, m.Stored), size+m.Message.Size()
		return len(out) < maxMessages && !isTooLarge() && ctx.Err() == nil
	})
	switch {
	case err != nil:
		return nil, fmt.Errorf("could not read the queue of session %s: %w", id, err)
	case isTooLarge():
		return nil, ErrTooLarge
	}
	return out, ctx.Err()
}
