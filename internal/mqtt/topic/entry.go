package topic

import "github.com/mqadmin/mqadmin/internal/base/smallmap"

// entry is one filter with its set of (K, V).
type entry[K comparable, V any] struct {
	filter string
	smallmap.Map[K, V]
}

// emit calls fn for every k; a nil entry has none.
func (e *entry[K, V]) emit(fn func(k K, v V)) {
	if e != nil {
		e.Each(fn)
	}
}

// get returns the value of k; a nil entry has none.
func (e *entry[K, V]) get(k K) (v V, ok bool) {
	if e == nil {
		return v, false
	}
	return e.Get(k)
}
