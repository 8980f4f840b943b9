package authfile

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

const unknownUser = "unknown user"

// ErrGone is returned for a client that has hung up before its password was checked.
var ErrGone = errors.New("the client has disconnected")

// RefuseUnchecked returns the answer to a client that has not waited for its password check. It is not "not authorized", because the
// metrics and events would then report a denial for a password that may be right.
func RefuseUnchecked() hook.Result {
	return hook.Deny(packet.ServerBusy, "").Because("the client disconnected before its password was checked")
}

// Checks makes the slow hashes of passwords that clients log in with. At most some run at
// once, so that a flood of CONNECTs leaves cores to the clients that are connected, and
// addresses take turns.
type Checks struct {
	turns *turns
	// key of the fingerprints of passwords that were right, drawn per process.
	key        [32]byte
	busy, gone *metrics.Counter

	mu       sync.Mutex // guards attempts
	attempts map[attemptKey]*attempt
}

// NewChecks returns checks of which atOnce run at once, 0 for half of the cores.
func NewChecks(atOnce int, m *metrics.Registry) *Checks {
	if atOnce == 0 {
		atOnce = max(1, runtime.GOMAXPROCS(0)/2)
	}
	c := &Checks{
		turns: newTurns(atOnce),
		busy: m.Counter("auth_password_busy", "CONNECT packets refused because too many password checks were pending. "+
			"The limits are vmq_passwd.max_checks_per_address and vmq_passwd.max_checks_per_user."),
		gone:     m.Counter("auth_password_unchecked", "CONNECT packets whose client disconnected before its password was checked."),
		attempts: map[attemptKey]*attempt{},
	}
	rand.Read(c.key[:]) // never fails
	return c
}

// Limit bounds the password checks of one address and of one user.
func (c *Checks) Limit(l Limits) { c.turns.limit(l) }

// Limits returns the limits of the last call of Limit.
func (c *Checks) Limits() Limits {
	c.turns.mu.Lock()
	defer c.turns.mu.Unlock()
	return c.turns.limits
}

// Right remembers the password that a hash was last right for, as a keyed fingerprint. The
// zero value remembers none.
type Right struct {
	fingerprint atomic.Pointer[[sha256.Size]byte]
}

// attempt is one password for one hash that is being checked. Clients that log in with
// the same wait for it together: after a restart a whole fleet may come as one user.
type attempt struct {
	done chan struct{} // closed when ok and err are set
	ok   bool
	err  error
}

type attemptKey struct {
	right       *Right
	fingerprint [sha256.Size]byte
}

// Verify checks the password of r with verify, which makes the hash that right belongs
// to. One that was right before costs no slow hash.
func (c *Checks) Verify(ctx context.Context, r *hook.Register, right *Right, verify func() (bool, error)) (bool, error) {
	mac := hmac.New(sha256.New, c.key[:])
	mac.Write(r.Password)
	key := attemptKey{right: right}
	mac.Sum(key.fingerprint[:0])
	for {
		// Another password may be valid, too: the hash decides which ones are equal.
		if known := right.fingerprint.Load(); known != nil && hmac.Equal(known[:], key.fingerprint[:]) {
			return true, nil
		}
		c.mu.Lock()
		a, others := c.attempts[key], true
		if a == nil {
			a, others = &attempt{done: make(chan struct{})}, false
			c.attempts[key] = a
		}
		c.mu.Unlock()
		if !others {
			a.ok, a.err = c.hash(ctx, r, verify)
			if a.ok {
				right.fingerprint.Store(&key.fingerprint)
			}
			c.mu.Lock()
			delete(c.attempts, key)
			c.mu.Unlock()
			close(a.done)
			return a.ok, a.err
		}
		select {
		case <-a.done:
		case <-ctx.Done():
			return false, ctx.Err()
		}
		if a.err == nil || errors.Is(a.err, ErrBusy) {
			return a.ok, a.err
		} // else the client that had it checked has gone
	}
}

// hash makes the slow hash when it is the client's turn, unless it has gone by then.
func (c *Checks) hash(ctx context.Context, r *hook.Register, verify func() (bool, error)) (bool, error) {
	var address netip.Addr
	if c := r.Client.Connection; c != nil {
		address = c.Peer.Addr()
	}
	done, err := c.turns.take(ctx, address, r.Client.Username)
	if err != nil {
		if errors.Is(err, ErrBusy) {
			c.busy.Inc()
		}
		return false, err
	}
	defer done()
	if r.Gone != nil && r.Gone() {
		c.gone.Inc()
		return false, ErrGone
	}
	return verify()
}

// check verifies a password.
func (p *Passwd) check(ctx context.Context, u *user, r *hook.Register) (bool, error) {
	if !u.hash.slow {
		return u.hash.verify(r.Password), nil
	}
	return p.Verify(ctx, r, &u.right, func() (bool, error) { return u.hash.verify(r.Password), nil })
}

// refusal returns the answer to a client with a wrong password. Only the cause, which the client
// does not get, distinguishes the reasons.
func (p *Passwd) refusal(err error, cause string) hook.Result {
	switch {
	case err == nil:
		p.bad.Inc()
		return hook.DenyCredentials().Because(cause)
	case errors.Is(err, ErrBusy):
		return hook.Deny(packet.ServerBusy, "").Because("too many password checks are pending for this address or user")
	}
	return RefuseUnchecked()
}

// AuthOnStranger refuses an unknown user name like a wrong password and after the same time, so
// clients cannot find out which names exist.
func (p *Passwd) AuthOnStranger(ctx context.Context, r *hook.Register) hook.Result {
	all := p.file.good.Load()
	if all == nil {
		return p.refusal(nil, p.file.whyNotLoaded())
	}
	if all.decoy == nil || !r.HasPassword {
		return p.refusal(nil, unknownUser)
	}
	_, err := p.check(ctx, all.decoy, r)
	return p.refusal(err, unknownUser)
}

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
