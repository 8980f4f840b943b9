package authfile

import (
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// Many scripts empty a file, and then add each entry again. So a version that takes access away applies only at the end of a reload
// interval, once the file has been unchanged for some time, or when an operator asks for it. Any other version applies at once.

// settleTime is longer than the pauses of such a script.
const settleTime = 5 * time.Second

// occasion is the reason for reading a file.
type occasion byte

const (
	operatorsWord occasion = iota
	endOfInterval
	changeOfFile
)

// sighting is the time at which some content was first read.
type sighting struct {
	sum [sha256.Size]byte
	at  time.Time
}

// onFileChanged does nothing if the operator has turned reloading off, as in VerneMQ.
func (f *file[T]) onFileChanged() {
	if f.reloadInterval() > 0 {
		_ = f.loadAt(changeOfFile) // logged, and shown by the gauge
	}
}

func (p *Passwd) onFileChanged() { p.file.onFileChanged() }

func (a *ACL) onFileChanged() { a.file.onFileChanged() }

// mustPostpone reports whether a valid version does not apply yet. The caller has locked f.mu.
func (f *file[T]) mustPostpone(next *T, sum [sha256.Size]byte, why occasion) bool {
	current := f.good.Load()
	if why == operatorsWord || current == nil || any(next).(interface{ keepsAccess(*T) bool }).keepsAccess(current) {
		return false
	}
	if f.seen.at.IsZero() {
		f.log.Info("the changed file takes access away, so it applies at a later reload, once it is no longer being written",
			"plugin", f.plugin, "file", f.path)
	}
	if f.seen.sum != sum {
		f.seen = sighting{sum, time.Now()}
	}
	return why != endOfInterval || time.Since(f.seen.at) < settleTime
}

// keepsAccess reports whether no user is missing. A new password is no sign of an unfinished file.
func (u *users) keepsAccess(former *users) bool {
	for name := range former.byName {
		if u.byName[name] == nil {
			return false
		}
	}
	return true
}

// keepsAccess reports whether the only difference is further lines that allow something. A missing deny line is a sign of an unfinished
// file too.
func (r *rules) keepsAccess(former *rules) bool {
	current, before := r.collectEffects(), former.collectEffects()
	for e := range before {
		if !current[e] {
			return false
		}
	}
	for e := range current {
		if e.denies && !before[e] {
			return false
		}
	}
	return true
}

// effect is what a line allows or denies for one operation.
type effect struct {
	user, filter               string
	isWrite, isPattern, denies bool
}

func (r *rules) collectEffects() map[effect]bool {
	effects := map[effect]bool{}
	for _, l := range r.lines {
		if l.Read {
			effects[effect{l.User, l.Filter, false, l.IsPattern, l.Deny}] = true
		}
		if l.Write {
			effects[effect{l.User, l.Filter, true, l.IsPattern, l.Deny}] = true
		}
	}
	return effects
}

// The following functions apply a changed file to the clients that are connected.

// secondCheckDelay is for the logins and subscriptions that the former file had allowed, and that were not complete at the first check.
const secondCheckDelay = 15 * time.Second

// Clients are the clients of this node.
type Clients interface {
	CloseUsers(names map[string]bool, cause string)
	ReauthorizeConnected(ctx context.Context, isRevoked func(c *hook.Client, filter string) bool)
	// StoresUser reports whether the client has the name of a user that the cluster stores.
	StoresUser(c *hook.Client) bool
}

// keepReplaced notes a version of the file that no longer applies. The caller has locked f.mu.
func (f *file[T]) keepReplaced(former *T) {
	if f.clients != nil {
		f.replaced = append(f.replaced, former)
		latch.Signal(f.wasReplaced)
	}
}

func (f *file[T]) takeReplaced() []*T {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := f.replaced
	f.replaced = nil
	return list
}

// followChanges calls recheck with the former versions after each change of the file, until ctx ends.
func (f *file[T]) followChanges(ctx context.Context, recheck func(ctx context.Context, former []*T)) {
	var checkedOnce []*T
	var secondCheck <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-secondCheck:
			recheck(ctx, checkedOnce)
			checkedOnce = nil
		case <-f.wasReplaced:
			replaced := f.takeReplaced()
			recheck(ctx, append(checkedOnce, replaced...))
			checkedOnce, secondCheck = replaced, time.After(secondCheckDelay)
		}
	}
}

// disconnectDeleted disconnects the users that only former files have. Those that were imported into the cluster stay.
func (p *Passwd) disconnectDeleted(_ context.Context, former []*users) {
	deleted := map[string]bool{}
	for _, f := range former {
		for name := range f.byName {
			if !p.HasUser(name) && !p.file.clients.StoresUser(&hook.Client{Username: name, HasUsername: true}) {
				deleted[name] = true
			}
		}
	}
	if len(deleted) > 0 {
		p.file.clients.CloseUsers(deleted, "the user was deleted from the password file")
	}
}

// recheckSubscriptions has all plugins authorize the subscriptions again that are suspended, or that only former files allow.
func (a *ACL) recheckSubscriptions(ctx context.Context, former []*rules) {
	current := a.file.good.Load()
	a.file.clients.ReauthorizeConnected(ctx, func(c *hook.Client, filter string) bool {
		return !current.allowsFilter(c, filter) && slices.ContainsFunc(former, func(r *rules) bool { return r.allowsFilter(c, filter) })
	})
}
