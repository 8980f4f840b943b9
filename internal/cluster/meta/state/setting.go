package state

import (
	"maps"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// changeSettings sets and deletes cluster-wide settings. Their meaning is left to the observer.
func (s *State) changeSettings(r *metapb.ChangeSettings) {
	changed := false
	for _, p := range r.GetSet() {
		old, had := s.settings.Set(p.GetKey(), p.GetValue())
		changed = changed || !had || old != p.GetValue()
	}
	for _, key := range r.GetDrop() {
		s.owners.Delete(SettingEntry(key))
		_, had := s.settings.Delete(key)
		changed = changed || had
	}
	if changed {
		s.emit(SettingsChanged{})
	}
}

// Settings returns the cluster-wide settings that were set at run time.
func (v *View) Settings() map[string]string { return maps.Collect(v.settings.Scan) }
