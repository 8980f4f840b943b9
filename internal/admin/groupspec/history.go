package groupspec

import (
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/groupsetting"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// FindScope returns the kind of group whose settings are shown. A sink shows the same ones as a group of workers.
func FindScope(s *pb.GroupSettings) groupsetting.Scope {
	if s.GetHistory() != nil {
		return groupsetting.Histories
	}
	return groupsetting.Workers
}

// applyToHistory is Apply for a declaration that is or becomes a history. It accepts the other settings with the values that ToProto
// reports for them, so that a program can send back the settings that it has read.
func applyToHistory(former groupinfo.Declaration, changes *pb.GroupSettings) (groupinfo.Declaration, error) {
	d := groupinfo.NewHistory(former.Key, 0)
	d.Sink, d.Retirement = former.Sink, former.Retirement
	isOfHistory := func(s groupsetting.Setting) bool { return s.Scope.Has(groupsetting.Histories) }
	for _, settings := range []*pb.GroupSettings{ToProto(&former), changes} {
		if err := mergeSettings(&d, settings, isOfHistory); err != nil {
			return d, err
		}
	}
	if d.History < time.Second {
		return d, &groupinfo.FieldError{Field: "history", Rule: `must be at least one second; to end a history, use "group delete"`}
	}
	fixed, given := ToProto(&d).ProtoReflect(), changes.ProtoReflect()
	for fields, i := given.Descriptor().Fields(), 0; i < fields.Len(); i++ {
		if f := fields.Get(i); given.Has(f) && !given.Get(f).Equal(fixed.Get(f)) {
			return d, &groupinfo.FieldError{Field: string(f.Name()), Rule: "does not apply to a history, which has only max_messages and max_bytes"}
		}
	}
	return d, d.Validate()
}
