// Package sorted has interfaces for the B-trees of github.com/tidwall/btree. The compiler generates the code of a generic
// type again in every package that can reach it through an imported struct, which takes half a second for each tree.
// It does not look behind an interface.
//
// A tree is not safe for concurrent use. Copy takes constant time and counts as a change, because both trees share their
// nodes until they change them. If the values have a method Copy, a tree calls it when it copies their node.
package sorted

import (
	"cmp"

	"github.com/tidwall/btree"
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
	// ScanMut is Scan, but first copies the nodes that are shared with another tree.
	ScanMut(yield func(K, V) bool)
	Ascend(from K, yield func(K, V) bool)
	Copy() Map[K, V]
}

// NewMap returns an empty map.
func NewMap[K cmp.Ordered, V any]() Map[K, V] { return treeMap[K, V]{new(btree.Map[K, V])} }

type treeMap[K cmp.Ordered, V any] struct{ *btree.Map[K, V] }

func (t treeMap[K, V]) Copy() Map[K, V] { return treeMap[K, V]{t.Map.Copy()} }

// Set is a btree.BTreeG without locks. Its methods are like those of Map, for items that contain their keys.
type Set[T any] interface {
	Len() int
	Get(like T) (T, bool)
	Set(item T) (former T, replaced bool)
	Load(item T) (former T, replaced bool)
	Delete(like T) (former T, existed bool)
	Scan(yield func(T) bool)
	ScanMut(yield func(T) bool)
	Ascend(from T, yield func(T) bool)
	// Floor returns the greatest item that is not after like, or the zero value.
	Floor(like T) T
	Copy() Set[T]
}

// NewSet returns an empty set with the order of less.
func NewSet[T any](less func(a, b T) bool) Set[T] {
	return treeSet[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

type treeSet[T any] struct{ *btree.BTreeG[T] }

func (t treeSet[T]) Copy() Set[T] { return treeSet[T]{t.BTreeG.Copy()} }

// Floor exists because a function that is passed through the interface would be allocated for each call.
func (t treeSet[T]) Floor(like T) (item T) {
	t.Descend(like, func(found T) bool {
		item = found
		return false
	})
	return item
}
