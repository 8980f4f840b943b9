package state

import "slices"

// DataNodes returns the members that can have clients and messages, ordered by id.
func (v *View) DataNodes() []*Member {
	return slices.DeleteFunc(v.Members(), func(m *Member) bool { return m.Witness })
}

// HasWitness reports whether a witness has joined. One that may still undo its join does not count, because it has no vote.
func (v *View) HasWitness() bool {
	return slices.ContainsFunc(v.Members(), func(m *Member) bool { return m.Witness && !m.Joining })
}
