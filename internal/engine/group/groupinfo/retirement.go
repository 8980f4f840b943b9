package groupinfo

import "slices"

// Retirement describes a declaration that an operator no longer wants. The declaration stays until its group has no jobs, dead
// letters or members, because a group without a declaration would drop its jobs.
type Retirement struct {
	IsRetired bool
	// NewFilter is the filter of the group of the same name that succeeds this one. It is empty if the group was pruned.
	NewFilter string
}

// IsRetired reports whether the group only keeps the jobs that it has.
func (d *Declaration) IsRetired() bool { return d != nil && d.Retirement.IsRetired }

// IsActive reports whether the group is declared and collects jobs.
func (d *Declaration) IsActive() bool { return d != nil && !d.Retirement.IsRetired }

// Successor returns the key that the group has had since its topic was changed.
func (d *Declaration) Successor() (k Key, ok bool) {
	if !d.IsRetired() || d.Retirement.NewFilter == "" {
		return Key{}, false
	}
	return Key{Mountpoint: d.Mountpoint, Name: d.Name, Filter: d.Retirement.NewFilter}, true
}

// Retire returns the retired form of d, which has no sink and therefore no secrets. newFilter may be empty.
func (d Declaration) Retire(newFilter string) *Declaration {
	d.Sink, d.Retirement = Sink{}, Retirement{IsRetired: true, NewFilter: newFilter}
	return &d
}

// RetireForTopic returns the declarations to store, besides the new one, when the group k gets another filter. They include those
// of its earlier topics, so that a successor is never retired in favor of a third group.
func RetireForTopic(all []*Declaration, k Key, newFilter string) (retired []*Declaration) {
	for _, d := range all {
		if successor, _ := d.Successor(); d.Key == k || successor == k && d.Filter != newFilter {
			retired = append(retired, d.Retire(newFilter))
		}
	}
	return retired
}

// KeepActive removes the retired declarations from a list.
func KeepActive(all []*Declaration) []*Declaration {
	return slices.DeleteFunc(all, (*Declaration).IsRetired)
}
