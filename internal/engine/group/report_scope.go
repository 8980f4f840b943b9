package group

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
)

// This file finds the groups that a report is about. It looks one group up, and takes a page from lists that are in order.

// reportScope is a scope whose groups may already be known.
type reportScope struct {
	groupinfo.Scope
	// keys is nil, or has all groups of the scope with a partition or a member on this node.
	keys []Key
}

// narrowScope returns a scope that ends after the first groups with a partition or a member on this node. isCut is false if it has
// all groups, because there are too few.
func (m *Manager) narrowScope(scope reportScope, count int) (_ reportScope, isCut bool) {
	first := firstKeys{count: count, keys: []Key{}}
	m.addJoinedGroups(scope, &first)
	m.cfg.Txns.Do(func(*txn.Tx) {
		m.orderedKeys.Ascend(scope.From, func(k Key) bool { return first.addInOrder(scope, k) })
	})
	isCut = first.trim()
	return reportScope{groupinfo.Scope{IsSelected: func(k Key) bool { return first.mayHave(k) && scope.Has(k) }}, first.keys}, isCut
}

// joinedGroups has the keys of the groups with a member on this node, in order. keys is nil until a second page needs it.
type joinedGroups struct {
	edition uint64
	keys    []Key
}

// addJoinedGroups adds the groups with a member on this node. It sorts them once for all pages, unless the members keep changing.
func (m *Manager) addJoinedGroups(scope reportScope, first *firstKeys) {
	isJoined := func(r Roster) bool {
		return slices.ContainsFunc(r.Members(), func(member dispatch.Member) bool { return member.Node == m.cfg.Self })
	}
	joined, edition := m.joined.Load(), m.rosterEdition.Load()
	if joined == nil || joined.edition != edition {
		m.joined.Store(&joinedGroups{edition: edition})
		m.eachRoster(scope, func(k Key, r Roster) {
			if first.mayHave(k) && isJoined(r) {
				first.add(k)
			}
		})
		return
	}
	if joined.keys == nil {
		joined = &joinedGroups{edition: edition, keys: []Key{}}
		for k, r := range m.cfg.Cluster.EachRoster {
			if isJoined(r) {
				joined.keys = append(joined.keys, k)
			}
		}
		slices.SortFunc(joined.keys, Key.Compare)
		m.joined.Store(joined)
	}
	i, _ := slices.BinarySearchFunc(joined.keys, scope.From, Key.Compare)
	for _, k := range joined.keys[i:] {
		if !first.addInOrder(scope, k) {
			return
		}
	}
}

// firstKeys collects the lowest of many keys, without sorting them all.
type firstKeys struct {
	count int
	keys  []Key
	// last is nil until trim has found count different keys.
	last *Key
}

func (f *firstKeys) mayHave(k Key) bool { return f.last == nil || k.Compare(*f.last) <= 0 }

func (f *firstKeys) add(k Key) {
	if f.mayHave(k) {
		f.keys = append(f.keys, k)
	}
	if len(f.keys) >= 2*f.count {
		f.trim()
	}
}

// addInOrder adds a key of an ascending list if it is in the scope, and reports whether the next one may be needed.
func (f *firstKeys) addInOrder(scope reportScope, k Key) bool {
	if scope.Has(k) {
		f.add(k)
	}
	return f.mayHave(k)
}

// trim reports whether there are count different keys.
func (f *firstKeys) trim() bool {
	slices.SortFunc(f.keys, Key.Compare)
	f.keys = slices.Compact(f.keys)
	if len(f.keys) >= f.count {
		f.keys, f.last = f.keys[:f.count], new(f.keys[f.count-1])
	}
	return f.last != nil
}

func (m *Manager) eachRoster(scope reportScope, visit func(Key, Roster)) {
	if scope.keys != nil {
		for _, k := range scope.keys {
			if roster := m.cfg.Cluster.FindRoster(k); roster != nil {
				visit(k, roster)
			}
		}
		return
	}
	for k, roster := range m.cfg.Cluster.EachRoster {
		if scope.Has(k) {
			visit(k, roster)
		}
	}
}

func (m *Manager) eachPartition(scope reportScope, visit func(*partition)) {
	if scope.keys != nil {
		for _, k := range scope.keys {
			if p := m.partitions[k]; p != nil {
				visit(p)
			}
		}
		return
	}
	for k, p := range m.partitions {
		if scope.Has(k) {
			visit(p)
		}
	}
}
