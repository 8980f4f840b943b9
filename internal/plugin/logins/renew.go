package logins

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// retryAge is how long rights that are too old are used before a database that did not
// answer is asked again.
const retryAge = time.Second

// origin is the source from which the rights of a client were read.
type origin struct {
	source *source
	// hash is that of the password which the client has sent. It is empty if the client has
	// proved its name in another way.
	hash string
}

// isOld reports whether rights have to be read again before they are used.
func (l *Logins) isOld(e *rights.Entry) bool {
	age := l.state.Load().MaxAge
	return age > 0 && time.Since(e.Since) > age && e.Origin != nil
}

// refreshIfStale reloads permissions that are too old. If that fails, the client keeps the old ones.
func (l *Logins) refreshIfStale(ctx context.Context, c *hook.Client, old rights.Entry) rights.Entry {
	e, err := l.reloadRights(ctx, c, &old)
	if err != nil {
		old.Since = time.Now().Add(retryAge - l.state.Load().MaxAge)
		e = old
	}
	l.rights.Replace(c, e)
	return e
}

// Renew implements hook.Renewer: it reads the rights of a client again. If the client is
// not connected here, the rights are kept until ctx ends.
func (l *Logins) Renew(ctx context.Context, c *hook.Client) error {
	old, ok := l.rights.Lookup(c)
	switch {
	case ok && old.Origin != nil:
		return l.loadRights(ctx, c, &old)
	case !ok && c.Connection == nil:
		return l.loadRightsByName(ctx, c)
	}
	return nil // a script or another plugin has let the client in
}

// loadRightsByName stores the rights of a client whose password is not checked against the databases.
func (l *Logins) loadRightsByName(ctx context.Context, c *hook.Client) error {
	return l.loadRights(ctx, c, &rights.Entry{Username: c.Username, HasUsername: c.HasUsername})
}

// loadRights reads and stores the rights that replace old.
func (l *Logins) loadRights(ctx context.Context, c *hook.Client, old *rights.Entry) error {
	e, err := l.reloadRights(ctx, c, old)
	if err == nil {
		l.rights.Insert(ctx, c, e)
	}
	return err
}

// reloadRights returns the current permissions of an authenticated client.
func (l *Logins) reloadRights(ctx context.Context, c *hook.Client, old *rights.Entry) (rights.Entry, error) {
	s := l.state.Load()
	user := *c
	user.Username, user.HasUsername = old.Username, old.HasUsername
	from, _ := old.Origin.(*origin)
	hash := ""
	if from != nil {
		hash = from.hash
	}
	for _, src := range s.sources {
		if from != nil && from.source.Kind != src.Kind {
			continue
		}
		rows, err := src.find(ctx, &user, s.MaxACL)
		if err != nil {
			if ctx.Err() == nil {
				err = src.explain(err)
			}
			return rights.Entry{}, fmt.Errorf("could not read the permissions of %s: %w", c.ID, err)
		}
		if len(rows) == 0 {
			continue
		}
		if from == nil && c.Connection == nil && slices.ContainsFunc(rows, func(r row) bool { return r.hash != rows[0].hash }) {
			return rights.Entry{}, fmt.Errorf("%s has several rows for the client, with different passwords: %w", src.Kind, hook.ErrUndecided)
		}
		// Another row has another password, which the client has never sent.
		if i := slices.IndexFunc(rows, func(r row) bool { return hash == "" || r.hash == hash }); i >= 0 {
			return l.newEntry(&origin{source: src, hash: hash}, &rows[i], &user, s.MaxACL)
		}
	}
	none := *old // the row has been deleted, or its password changed
	none.ACL, none.Since = nil, time.Now()
	return none, nil
}
