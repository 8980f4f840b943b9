// Package sorted has interfaces for the B-trees of github.com/tidwall/btree. The compiler generates the code of a generic
// type again in every package that can reach it through an imported struct, which takes half a second for each tree.
// It does not look behind an interface.
//
// No tree is safe for concurrent use. Copy takes constant time and counts as a change, because both trees share their
// nodes until they change them.
package sorted

import (
	"cmp"
	"slices"

	"github.com/tidwall/btree/v2"
)

// Map is a btree.Map.
type Map[K cmp.Ordered, V any] interface {
	Len() int
	Get(key K) (V, bool)
	// GetMut is Get for a value that the caller will change.
	GetMut(key K) (V, bool)
	Set(key K, value V) (former V, replaced bool)
	// Load is Set for keys that arrive in ascending order.
	Load(key K, value V) (former V, replaced bool)
	Delete(key K) (former V, existed bool)
	Values() []V
	Scan(yield func(K, V) bool)
	Ascend(from K, yield func(K, V) bool)
	Descend(from K, yield func(K, V) bool)
	Copy() Map[K, V]
	// Fork is Copy for a map that will never change again. It only reads the map, so other goroutines may do that too.
	Fork() Map[K, V]
}

// NewMap returns an empty map.
func NewMap[K cmp.Ordered, V any]() Map[K, V] { return treeMap[K, V]{btree.NewMap[K, V]()} }

// NewMapOfMutables returns an empty map that calls copyValue for the values of each node that it stops sharing with a copy.
func NewMapOfMutables[K cmp.Ordered, V any](copyValue func(V) V) Map[K, V] {
	return treeMap[K, V]{btree.NewMapOptions(btree.MapOptions[K, V]{Copy: copyValue})}
}

type treeMap[K cmp.Ordered, V any] struct{ *btree.Map[K, V] }

func (t treeMap[K, V]) Get(key K) (V, bool)                   { return t.Lookup(key) }
func (t treeMap[K, V]) GetMut(key K) (V, bool)                { return t.LookupMut(key) }
func (t treeMap[K, V]) Values() []V                           { return slices.Collect(t.Map.Values()) }
func (t treeMap[K, V]) Scan(yield func(K, V) bool)            { t.All()(yield) }
func (t treeMap[K, V]) Ascend(from K, yield func(K, V) bool)  { t.Map.Ascend(from)(yield) }
func (t treeMap[K, V]) Descend(from K, yield func(K, V) bool) { t.Map.Descend(from)(yield) }
func (t treeMap[K, V]) Copy() Map[K, V]                       { return treeMap[K, V]{t.Clone()} }

func (t treeMap[K, V]) Load(key K, value V) (former V, replaced bool) {
	if t.PushBack(key, value) {
		return former, false
	}
	return t.Set(key, value)
}

func (t treeMap[K, V]) Fork() Map[K, V] {
	root := *t.Map // Clone writes to its receiver
	return treeMap[K, V]{root.Clone()}
}

// Set is a btree.Table. Its methods are like those of Map, for items that contain their keys.
type Set[T any] interface {
	Len() int
	Get(like T) (T, bool)
	Set(item T) (former T, replaced bool)
	Load(item T) (former T, replaced bool)
	Delete(like T) (former T, existed bool)
	Scan(yield func(T) bool)
	Ascend(from T, yield func(T) bool)
	// Floor returns the greatest item that is not after like, or the zero value.
	Floor(like T) T
	Copy() Set[T]
}

// NewSet returns an empty set with the order of less.
func NewSet[T any](less func(a, b T) bool) Set[T] {
	return treeSet[T]{btree.NewTableOptions(btree.TableOptions[T]{Less: less})}
}

type treeSet[T any] struct{ *btree.Table[T] }

func (t treeSet[T]) Get(like T) (T, bool)              { return t.Lookup(like) }
func (t treeSet[T]) Scan(yield func(T) bool)           { t.All()(yield) }
func (t treeSet[T]) Ascend(from T, yield func(T) bool) { t.Table.Ascend(from)(yield) }
func (t treeSet[T]) Copy() Set[T]                      { return treeSet[T]{t.Clone()} }

func (t treeSet[T]) Load(item T) (former T, replaced bool) {
	if t.PushBack(item) {
		return former, false
	}
	return t.Set(item)
}

// Floor exists because a function that is passed through the interface would be allocated for each call.
func (t treeSet[T]) Floor(like T) (none T) {
	for item := range t.Descend(like) {
		return item
	}
	return none
}
