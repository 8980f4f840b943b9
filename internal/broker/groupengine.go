package broker

import (
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// groupEngine is TEMPORARY: replace it with the real engine before this branch reaches main.
func (b *Broker) groupEngine() groupinfo.Engine { return noGroups{} }

type noGroups struct{ groupinfo.Engine }

func (noGroups) Reports() []groupinfo.Report                                              { return nil }
func (noGroups) OldestJobs(groupinfo.Key, int) ([]groupinfo.Job, error)                   { return nil, nil }
func (noGroups) DeadLetters(groupinfo.Key, string, func(groupinfo.DeadLetter) bool) error { return nil }
