package authfile

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// This file applies a changed file to the clients that are connected.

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
