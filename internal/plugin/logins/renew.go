package logins

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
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

// acls has the ACLs in use. Rows with the same text share one: a fleet of devices often has
// a single row.
type acls struct {
	mu     sync.Mutex // guards byText
	byText map[[sha256.Size]byte]weak.Pointer[rights.ACL]
}

func newACLs() *acls { return &acls{byText: map[[sha256.Size]byte]weak.Pointer[rights.ACL]{}} }

// parse returns the ACL of a row. It is valid beside an error, which names its unusable parts.
func (a *acls) parse(publish, subscribe string, version byte) (*rights.ACL, error) {
	key := sha256.Sum256(fmt.Appendf(nil, "%t %d %s%s", version == 5, len(publish), publish, subscribe))
	a.mu.Lock()
	acl := a.byText[key].Value()
	a.mu.Unlock()
	if acl != nil {
		return acl, nil
	}
	publishACL, err1 := parseColumn("publish_acl", publish)
	subscribeACL, err2 := parseColumn("subscribe_acl", subscribe)
	acl, err := rights.Parse(publishACL, subscribeACL, version)
	if err = errors.Join(err1, err2, err); err != nil {
		return acl, err // the error is logged for each client
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.byText[key] = weak.Make(acl)
	runtime.AddCleanup(acl, a.forget, key)
	return acl, nil
}

// forget removes an ACL without users, unless it has been read again.
func (a *acls) forget(key [sha256.Size]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byText[key].Value() == nil {
		delete(a.byText, key)
	}
}

// parseColumn reads one column. NULL, an empty text, null and {}, which is how scripts write an
// empty list, give no rights.
func parseColumn(column, text string) ([]any, error) {
	if text == "" {
		return nil, nil
	}
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		return nil, fmt.Errorf("%s is not valid JSON: %w", column, err)
	}
	switch v := v.(type) {
	case []any:
		return v, nil
	case nil:
		return nil, nil
	case vernemq.Table:
		if len(v) == 0 {
			return nil, nil
		}
	}
	return nil, fmt.Errorf(`%s: expected a list such as [{"pattern": "a/#"}]`, column)
}
