package apikey

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// validName allows only ASCII, because nodes send each other the caller's name in gRPC metadata.
var validName = regexp.MustCompile(`^[A-Za-z0-9._@-]{0,64}$`)

// CheckName returns ErrInvalid unless name is empty or a valid name for a key.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("%w name %.80q: use at most 64 ASCII letters, digits and the characters . _ - @", ErrInvalid, name)
	}
	return nil
}

// Label returns the ID of the key, followed by its name if it has one.
func (k Key) Label() string {
	if k.Name == "" {
		return k.ID()
	}
	return k.ID() + " (" + k.Name + ")"
}

// resolveReference returns the hash of the key with that secret, ID or name, in this order of precedence.
// Without a match it treats reference as a secret, because this node may not have the newest keys yet.
func (r *Keyring) resolveReference(reference, scope string) (Hash, error) {
	hash := sha256.Sum256([]byte(reference))
	if _, ok := r.cfg.Store.Key(hash, scope); ok {
		return hash, nil
	}
	var named []string
	for _, k := range r.cfg.Store.Keys() {
		switch {
		case k.Scope != scope:
		case k.ID() == reference:
			return k.Hash, nil
		case k.Name != "" && k.Name == reference:
			hash, named = k.Hash, append(named, k.ID())
		}
	}
	if len(named) > 1 {
		slices.Sort(named)
		return Hash{}, fmt.Errorf("%w key: %d keys have the name %s; use one of their ids: %s", ErrInvalid, len(named), reference, strings.Join(named, ", "))
	}
	return hash, nil
}
