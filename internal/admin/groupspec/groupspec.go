// Package groupspec reads, shows and changes the settings of a declared group, so that commands and manifests accept the same
// values. The settings themselves are in the table of package groupsetting.
package groupspec

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/groupsetting"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// ToProto returns all settings of a declaration.
func ToProto(d *groupinfo.Declaration) *pb.GroupSettings { return groupsetting.Describe(d) }

// Apply returns d with the settings that are present in changes, or a *groupinfo.FieldError.
func Apply(d groupinfo.Declaration, changes *pb.GroupSettings) (groupinfo.Declaration, error) {
	if d.IsHistory() || changes.GetHistory() != nil {
		return applyToHistory(d, changes)
	}
	if err := mergeSettings(&d, changes, func(groupsetting.Setting) bool { return true }); err != nil {
		return d, err
	}
	return d, d.Validate()
}

func mergeSettings(d *groupinfo.Declaration, changes *pb.GroupSettings, isIncluded func(groupsetting.Setting) bool) error {
	for _, s := range groupsetting.Bind(d, changes, nil) {
		if !isIncluded(s) {
			continue
		}
		if err := s.Merge(); err != nil {
			return err
		}
	}
	return nil
}

// BuriesUnconfirmed reports whether the settings have unconfirmed=dead.
func BuriesUnconfirmed(s *pb.GroupSettings) bool { return s.GetUnconfirmed() == "dead" }

// Named is a request or response that names a group.
type Named interface {
	GetName() string
	GetTopic() string
	GetMountpoint() string
}

// KeyOf returns the key in a message. In a request it may be incomplete; see Selects.
func KeyOf(n Named) groupinfo.Key {
	return groupinfo.Key{Mountpoint: n.GetMountpoint(), Name: n.GetName(), Filter: n.GetTopic()}
}

// Selects reports whether the key of a request matches a group. Empty fields match everything, except that a name and a topic
// always identify one group. Otherwise a repeated command could go on to a group in another mountpoint.
func Selects(request, k groupinfo.Key) bool {
	return (request.Name == "" || request.Name == k.Name) && (request.Filter == "" || request.Filter == k.Filter) &&
		(request.Mountpoint == k.Mountpoint || request.Mountpoint == "" && request.Filter == "")
}
