package apikey

import (
	"context"
	"crypto/sha256"
	"slices"
	"time"
)

// A login to the console is a signed cookie that no member stores. To end it early, all members must
// remember it until it would have expired. These records are stored like keys, in a scope that opens
// nothing, so they are replicated and survive restarts.
const (
	logoutScope = "logout"
	// maxLogouts limits the records of one key, because every holder of a key can add them.
	maxLogouts = 100
)

// IsLogout reports whether k is the record of a logout, or a Note, instead of a key.
func (k Key) IsLogout() bool { return k.Scope == logoutScope }

// Login is a login to the console with an API key.
type Login struct {
	Key Key
	// Cookie identifies the login.
	Cookie  string
	Expires time.Time
}

// LogOut ends a login on all members. It also deletes the records that are no longer needed.
func (r *Keyring) LogOut(ctx context.Context, l Login) error {
	record := Key{Hash: sha256.Sum256([]byte(l.Cookie)), Scope: logoutScope, Expires: l.Expires, Created: r.cfg.Now(), CreatedBy: l.Key.ID()}
	if _, err := r.cfg.Store.Put(ctx, record); err != nil {
		return err
	}
	own := r.logouts(l.Key)
	obsolete := own[:max(len(own)-maxLogouts, 0)]
	for _, k := range r.cfg.Store.Keys() {
		if k.Scope == logoutScope && r.Expired(k) {
			obsolete = append(obsolete, k)
		}
	}
	r.dropRecords(ctx, obsolete)
	return nil
}

// IsLoggedOut reports whether a login was ended. If its key has maxLogouts records, older ones may have
// been deleted, so all logins that expire no later than the first record count as ended.
func (r *Keyring) IsLoggedOut(l Login) bool {
	if _, ok := r.cfg.Store.Key(sha256.Sum256([]byte(l.Cookie)), logoutScope); ok {
		return true
	}
	own := r.logouts(l.Key)
	return len(own) >= maxLogouts && !l.Expires.After(own[0].Expires)
}

// logouts returns the records of a key, the one that expires first at the front.
func (r *Keyring) logouts(of Key) []Key {
	id := of.ID()
	own := slices.DeleteFunc(r.cfg.Store.Keys(), func(k Key) bool { return k.Scope != logoutScope || k.CreatedBy != id })
	slices.SortFunc(own, func(a, b Key) int { return a.Expires.Compare(b.Expires) })
	return own
}
