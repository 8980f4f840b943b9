// Package smallmap provides a map for collections that are usually small and are read more often than changed. It
// stores the entries in a slice, which takes a tenth of the memory of a Go map, and adds an index only when the
// collection grows large.
package smallmap

import "iter"

// indexed is the number of pairs from which a Map finds its keys through an index.
const indexed = 16

// Map has a value for each key. The zero value is empty and ready to use.
type Map[K comparable, V any] struct {
	pairs []pair[K, V]
	at    map[K]int // position in pairs; nil while the map is small
}

// pair has the value first: an empty one takes no room there.
type pair[K comparable, V any] struct {
	v V
	k K
}

// Len returns the number of keys.
func (m *Map[K, V]) Len() int { return len(m.pairs) }

// Get returns the value of k.
func (m *Map[K, V]) Get(k K) (v V, ok bool) {
	if i := m.find(k); i >= 0 {
		return m.pairs[i].v, true
	}
	return v, false
}

func (m *Map[K, V]) find(k K) int {
	if m.at != nil {
		if i, ok := m.at[k]; ok {
			return i
		}
		return -1
	}
	for i := range m.pairs {
		if m.pairs[i].k == k {
			return i
		}
	}
	return -1
}

// Set stores v for k and reports whether k had a value.
func (m *Map[K, V]) Set(k K, v V) (existed bool) {
	if i := m.find(k); i >= 0 {
		m.pairs[i].v = v
		return true
	}
	m.pairs = append(m.pairs, pair[K, V]{v, k})
	switch {
	case m.at != nil:
		m.at[k] = len(m.pairs) - 1
	case len(m.pairs) > indexed:
		m.at = make(map[K]int, 2*indexed)
		for i := range m.pairs {
			m.at[m.pairs[i].k] = i
		}
	}
	return false
}

// Delete removes k and reports whether it had a value. A map that is mostly empty then gives memory back.
func (m *Map[K, V]) Delete(k K) (existed bool) {
	i := m.find(k)
	if i < 0 {
		return false
	}
	last := len(m.pairs) - 1
	if i != last {
		m.pairs[i] = m.pairs[last]
		if m.at != nil {
			m.at[m.pairs[i].k] = i
		}
	}
	m.pairs[last] = pair[K, V]{}
	m.pairs = m.pairs[:last]
	if m.at != nil {
		delete(m.at, k)
		if len(m.pairs) <= indexed/2 {
			m.at = nil
		}
	}
	if cap(m.pairs) > 4*indexed && len(m.pairs) < cap(m.pairs)/4 {
		m.pairs = append(make([]pair[K, V], 0, 2*len(m.pairs)), m.pairs...)
	}
	return true
}

// Each calls fn for every key, in no particular order. fn must not change the map.
func (m *Map[K, V]) Each(fn func(k K, v V)) {
	for i := range m.pairs {
		fn(m.pairs[i].k, m.pairs[i].v)
	}
}

// All iterates over the map in no particular order. The map must not change meanwhile.
func (m *Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for i := range m.pairs {
			if !yield(m.pairs[i].k, m.pairs[i].v) {
				return
			}
		}
	}
}
