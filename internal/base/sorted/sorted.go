// Package sorted has interfaces for the B-trees of github.com/tidwall/btree. The compiler generates the code of a generic
// type again in every package that can reach it through an imported struct, which takes half a second for each tree.
// It does not look behind an interface.
//
// Only a locked set is safe for concurrent use. Copy takes constant time and counts as a change, because both trees share their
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
	Descend(from K, yield func(K, V) bool)
	Copy() Map[K, V]
	// Fork is Copy for a map that will never change again. It only reads the map, so other goroutines may do that too.
	Fork() Map[K, V]
}

// NewMap returns an empty map.
func NewMap[K cmp.Ordered, V any]() Map[K, V] { return treeMap[K, V]{new(btree.Map[K, V])} }

// NewMapOfDegree returns an empty map whose nodes have up to 2*degree-1 keys.
func NewMapOfDegree[K cmp.Ordered, V any](degree int) Map[K, V] {
	return treeMap[K, V]{btree.NewMap[K, V](degree)}
}

type treeMap[K cmp.Ordered, V any] struct{ *btree.Map[K, V] }

func (t treeMap[K, V]) Copy() Map[K, V] { return treeMap[K, V]{t.Map.Copy()} }

func (t treeMap[K, V]) Fork() Map[K, V] {
	root := *t.Map // Copy writes to its receiver
	return treeMap[K, V]{root.Copy()}
}

// Set is a btree.BTreeG. Its methods are like those of Map, for items that contain their keys.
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

// NewLockedSet is NewSet for a set that is safe for concurrent use.
func NewLockedSet[T any](less func(a, b T) bool) Set[T] { return treeSet[T]{btree.NewBTreeG(less)} }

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
