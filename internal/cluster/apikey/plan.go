package apikey

import (
	"cmp"
	"crypto/sha256"
)

// Plan is the change that Create would make.
type Plan struct {
	// Key has no hash if its secret would be generated.
	Key                Key
	IsAdded, IsUpdated bool
}

// PlanCreate returns what Create would do, or its error. It changes nothing.
func (r *Keyring) PlanCreate(req Request) (Plan, error) {
	k, err := r.validateRequest(req)
	if err != nil {
		return Plan{}, err
	}
	if req.Secret != "" {
		k.Hash = sha256.Sum256([]byte(req.Secret))
	}
	switch old, exists := r.cfg.Store.Key(k.Hash, k.Scope); {
	case !exists && r.cfg.MaxKeys > 0 && len(r.keys()) >= r.cfg.MaxKeys:
		return Plan{}, ErrFull
	case !exists:
		return Plan{Key: k, IsAdded: true}, nil
	case checkSameRights(old, k) != nil:
		return Plan{}, checkSameRights(old, k)
	default:
		k.Name = cmp.Or(k.Name, old.Name)
		return Plan{Key: k, IsUpdated: old.Expires.UnixMilli() != k.Expires.UnixMilli() || old.Name != k.Name}, nil
	}
}

// PlanDelete returns the key that Delete would delete, or its error. It changes nothing.
func (r *Keyring) PlanDelete(reference, scope string) (Key, error) {
	scope = cmp.Or(scope, Management)
	hash, err := r.resolveReference(reference, scope)
	if err != nil {
		return Key{}, err
	}
	for _, k := range r.keys() {
		if k.Scope == scope && k.Hash == hash {
			return k, nil
		}
	}
	return Key{}, ErrUnknown
}
