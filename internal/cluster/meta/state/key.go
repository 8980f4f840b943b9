package state

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// Key is an API key. One secret may have a key for each scope. Hash is the SHA-256 of the secret, which
// itself is not stored. Role is empty for a scope that has no roles. Times are in Unix milliseconds, and a
// key with Expires 0 does not expire.
type Key = metapb.Key

func keyOf(hash []byte, scope string) string { return string(hash) + scope }

// putKey adds a key. existed reports that it was there before; it is not changed then.
func (s *State) putKey(k *Key) Result {
	key := keyOf(k.GetHash(), k.GetScope())
	if _, ok := s.keys.Get(key); ok {
		return Result{Existed: []bool{true}}
	}
	s.keys.Set(key, k)
	return Result{Existed: []bool{false}}
}

// dropKey deletes an API key.
func (s *State) dropKey(r *metapb.DropKey) Result {
	s.owners.Delete(KeyEntry(r.GetHash(), r.GetScope()))
	_, ok := s.keys.Delete(keyOf(r.GetHash(), r.GetScope()))
	return Result{Existed: []bool{ok}}
}

// Key returns the API key with the hash of its secret, for a scope.
func (v *View) Key(hash []byte, scope string) (*Key, bool) { return v.keys.Get(keyOf(hash, scope)) }

// Keys returns all API keys, ordered by hash and scope.
func (v *View) Keys() []*Key { return v.keys.Values() }
