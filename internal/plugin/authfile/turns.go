package authfile

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
)

// ErrBusy is returned when too many password checks of one address or user are under way.
var ErrBusy = errors.New("too many password checks are pending")

// turns chooses the next slow hash. Addresses take turns, so that a flood from one address does not
// delay others, and each address and user has a limited number of places.
type turns struct {
	mu        sync.Mutex // guards the fields below
	free      int        // hashes that may begin at once
	limits    Limits
	waiting   []*addressQueue // in the order of their turns
	byAddress map[netip.Addr]*addressQueue
	byUser    map[string]int // under way, waiting ones included
}

// addressQueue has the password checks of one address.
type addressQueue struct {
	address netip.Addr
	under   int             // running and waiting
	next    []chan struct{} // those that wait; closed when it is their turn
}

// Limits bound the password checks that may be under way at once; 0 means no limit.
type Limits struct {
	PerAddress, PerUser int
}

func newTurns(atOnce int) *turns {
	return &turns{free: atOnce, byAddress: map[netip.Addr]*addressQueue{}, byUser: map[string]int{}}
}

func (t *turns) limit(l Limits) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limits = l
}

// take returns when it is the caller's turn. The caller then has to call done. ErrBusy: there is no
// place.
func (t *turns) take(ctx context.Context, address netip.Addr, user string) (done func(), err error) {
	t.mu.Lock()
	l := t.byAddress[address]
	if l == nil {
		l = &addressQueue{address: address}
	}
	if m := t.limits; m.PerAddress > 0 && l.under >= m.PerAddress || m.PerUser > 0 && t.byUser[user] >= m.PerUser {
		t.mu.Unlock()
		return nil, ErrBusy
	}
	t.byAddress[address] = l
	l.under++
	t.byUser[user]++
	done = func() { t.finish(l, user, true) }
	if t.free > 0 {
		t.free--
		t.mu.Unlock()
		return done, nil
	}
	turn := make(chan struct{})
	if l.next = append(l.next, turn); len(l.next) == 1 {
		t.waiting = append(t.waiting, l)
	}
	t.mu.Unlock()
	select {
	case <-turn:
		return done, nil
	case <-ctx.Done():
	}
	t.finish(l, user, !t.leave(l, turn))
	return nil, ctx.Err()
}

// leave gives up a place in the line. It reports false if the turn has come meanwhile.
func (t *turns) leave(l *addressQueue, turn chan struct{}) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(l.next, turn)
	if i < 0 {
		return false
	}
	if l.next = slices.Delete(l.next, i, i+1); len(l.next) == 0 {
		t.waiting = slices.DeleteFunc(t.waiting, func(o *addressQueue) bool { return o == l })
	}
	return true
}

// finish ends a check, and lets the next one begin if this one had a turn.
func (t *turns) finish(l *addressQueue, user string, turn bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l.under--; l.under == 0 {
		delete(t.byAddress, l.address)
	}
	if t.byUser[user]--; t.byUser[user] == 0 {
		delete(t.byUser, user)
	}
	if !turn {
		return
	}
	if len(t.waiting) == 0 {
		t.free++
		return
	}
	next := t.waiting[0]
	t.waiting = t.waiting[1:]
	close(next.next[0])
	if next.next = next.next[1:]; len(next.next) > 0 {
		t.waiting = append(t.waiting, next)
	}
}
