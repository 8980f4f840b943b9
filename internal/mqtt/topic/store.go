package topic

import (
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
)

// Store maps topic names to values and finds all names that match a filter, for retained messages.
// It is safe for concurrent use.
//
// The names are sorted, so those below one level are adjacent, and a search skips them together.
// A trie would take six times as much memory.
type Store[V any] struct {
	mu    sync.RWMutex // guards names
	names sorted.Map[string, V]
}

// NewStore returns an empty store.
func NewStore[V any]() *Store[V] { return &Store[V]{names: sorted.NewMap[string, V]()} }

// Set stores v under name and returns whether the name is new. The store keeps the string, which should
// not be a part of a much larger one.
func (s *Store[V]) Set(name string, v V) (added bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, replaced := s.names.Set(name, v)
	return !replaced
}

// Delete removes name and returns whether it was there.
func (s *Store[V]) Delete(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, existed := s.names.Delete(name)
	return existed
}

// Get returns the value of name.
func (s *Store[V]) Get(name string) (v V, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.names.Get(name)
}

// Len returns the number of names.
func (s *Store[V]) Len() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.names.Len()
}

// snapshot takes constant time. Reading it needs no lock, so a long search delays no change.
func (s *Store[V]) snapshot() sorted.Map[string, V] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.names.Copy()
}

// Each calls fn for every name, $-names too, until fn returns false.
func (s *Store[V]) Each(fn func(name string, v V) bool) { s.snapshot().Scan(fn) }

// maxSteps is the number of names that MatchFilter passes one by one before it searches the tree, which costs as much.
const maxSteps = 16

// MatchFilter calls fn for every name that a valid filter, without its "$share/group/", matches, until fn returns false.
func (s *Store[V]) MatchFilter(filter string, fn func(name string, v V) bool) {
	wildcard := strings.IndexAny(filter, "+#")
	if wildcard < 0 {
		if v, ok := s.Get(filter); ok {
			fn(filter, v)
		}
		return
	}
	if s.Len() == 0 { // many brokers have no retained messages, and a snapshot allocates
		return
	}
	names, prefix := s.snapshot(), filter[:wildcard]
	if parent, ok := strings.CutSuffix(prefix, "/"); ok && filter[wildcard] == '#' { // "#" includes the parent level [MQTT-4.7.1-2]
		if v, ok := names.Get(parent); ok && !fn(parent, v) {
			return
		}
	}
	for from, isSkipping := prefix, true; isSkipping; {
		isSkipping = false
		steps := 0
		names.Ascend(from, func(name string, v V) bool {
			switch {
			case !strings.HasPrefix(name, prefix):
				return false
			case name < from:
				steps++
				isSkipping = steps > maxSteps
				return !isSkipping
			case Match(filter, name):
				return fn(name, v)
			}
			from, steps = findNextCandidate(filter, name), 0
			return true
		})
	}
}

// findNextCandidate returns a string up to which no name after name matches filter. name does not match.
func findNextCandidate(filter, name string) string {
	for at := 0; ; {
		want, restOfFilter, filterGoesOn := strings.Cut(filter, "/")
		level, _, nameGoesOn := strings.Cut(name[at:], "/")
		switch {
		case want == "+" || want == "#" || want == level:
		case name[at:] < want:
			return name[:at] + want
		case name[at:] < want+"/": // "a!" is sorted between "a" and "a/b"
			return name[:at] + want + "/"
		default:
			return skipLevels(name[:at])
		}
		if !nameGoesOn {
			return name
		}
		if at += len(level) + 1; !filterGoesOn {
			return skipLevels(name[:at])
		}
		filter = restOfFilter
	}
}

// skipLevels returns the first string after all that begin with levels, which is empty or ends with "/".
func skipLevels(levels string) string {
	if levels == "" {
		return "\xff" // no UTF-8 begins with it
	}
	return levels[:len(levels)-1] + "0" // the character after "/"
}
