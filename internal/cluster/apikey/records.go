package apikey

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"
)

// Note is a value about a login that all members share, such as its encrypted tokens. It is stored like a logout.
type Note struct {
	// Name identifies the login, and Version counts the changes of its Text.
	Name    string
	Version int64
	Text    string
	// Holder is the account. It can have maxLogouts notes, and a further one ends the oldest.
	Holder  string
	Expires time.Time
}

// hashNote puts the version into the last bytes of the hash, so that all versions of a note begin alike.
func hashNote(name string, version int64) Hash {
	hash := sha256.Sum256([]byte("note " + name))
	binary.BigEndian.PutUint64(hash[nameBytes:], uint64(version))
	return hash
}

const nameBytes = sha256.Size - 8

func (k Key) isVersionOf(hash Hash) bool {
	return k.IsLogout() && bytes.Equal(k.Hash[:nameBytes], hash[:nameBytes])
}

// ReadNote returns the newest version of a note and its text. The version is 0 if there is no such note.
func (r *Keyring) ReadNote(name string) (version int64, text string) {
	hash := hashNote(name, 0)
	for _, k := range r.cfg.Store.Keys() {
		if found := int64(binary.BigEndian.Uint64(k.Hash[nameBytes:])); k.isVersionOf(hash) && found > version && !r.Expired(k) {
			version, text = found, k.Name
		}
	}
	return version, text
}

// WriteNote stores a note, and reports whether it is the newest version afterwards. Of several members that write the same version,
// only one succeeds, unless they are cut off from each other.
func (r *Keyring) WriteNote(ctx context.Context, n Note) (isNewest bool, _ error) {
	record := Key{Hash: hashNote(n.Name, n.Version), Scope: logoutScope, Expires: n.Expires, Created: r.cfg.Now(), CreatedBy: "note of " + n.Holder, Name: n.Text}
	if _, err := r.cfg.Store.Put(ctx, record); err != nil {
		return false, fmt.Errorf("storing a login in the cluster: %w", err)
	}
	version, text := r.ReadNote(n.Name)
	var obsolete, others []Key
	for _, k := range r.cfg.Store.Keys() {
		switch {
		case k.IsLogout() && r.Expired(k), k.isVersionOf(record.Hash) && bytes.Compare(k.Hash[:], record.Hash[:]) < 0:
			obsolete = append(obsolete, k)
		case k.IsLogout() && k.CreatedBy == record.CreatedBy:
			others = append(others, k)
		}
	}
	slices.SortFunc(others, func(a, b Key) int { return a.Created.Compare(b.Created) })
	r.dropRecords(ctx, append(obsolete, others[:max(len(others)-maxLogouts, 0)]...))
	return version == n.Version && text == n.Text, nil
}

// dropRecords stops at an error, because the next change deletes the rest.
func (r *Keyring) dropRecords(ctx context.Context, records []Key) {
	for _, k := range records {
		if _, err := r.cfg.Store.Drop(ctx, k.Hash, logoutScope); err != nil {
			return
		}
	}
}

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
