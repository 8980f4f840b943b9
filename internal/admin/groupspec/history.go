package groupspec

import (
	"cmp"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// AppliesToHistory reports whether a history has the setting with a key.
func AppliesToHistory(key string) bool {
	return key == "history" || key == "max_messages" || key == "max_bytes"
}

// applyToHistory is Apply for a declaration that is or becomes a history. It accepts the other settings with the values that ToProto
// reports for them, so that a program can send back the settings that it has read.
func applyToHistory(former groupinfo.Declaration, changes *pb.GroupSettings) (groupinfo.Declaration, error) {
	s := ToProto(&former)
	proto.Merge(s, changes)
	d := groupinfo.NewHistory(former.Key, cmp.Or(changes.GetHistory(), s.GetHistory()).AsDuration())
	d.MaxMessages, d.MaxBytes = s.GetMaxMessages(), s.GetMaxBytes()
	d.Sink, d.Retirement = former.Sink, former.Retirement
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

// FormatDays formats a duration, in days if it has no remainder.
func FormatDays(d time.Duration) string {
	const day = 24 * time.Hour
	if d%day == 0 {
		return strconv.FormatInt(int64(d/day), 10) + "d"
	}
	return d.String()
}
