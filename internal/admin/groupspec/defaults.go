package groupspec

import (
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// defaultRetryDelay makes the default number of attempts last for almost two hours.
const defaultRetryDelay = time.Second

// FillDefaults makes d keep the jobs that may not have been done, except where the given settings say otherwise.
//
// former is the declaration that an entry of a manifest replaces, or nil. If it has an omitted setting turned off, that setting stays
// off, because the exports of releases before 0.7 omit it.
func FillDefaults(d *groupinfo.Declaration, given *pb.GroupSettings, former *groupinfo.Declaration) {
	if d.IsHistory() {
		return
	}
	if given.GetRetryDelay() == nil && (former == nil || former.RetryDelay > 0) {
		d.RetryDelay = defaultRetryDelay
		if d.MaxRetryDelay > 0 {
			d.RetryDelay = min(d.RetryDelay, d.MaxRetryDelay)
		}
	}
	if given.GetUnconfirmed() == "" && (former == nil || former.BuriesUnconfirmed) {
		d.BuriesUnconfirmed = true
	}
}

// FormatForManifest is Format with the settings that FillDefaults would otherwise turn on in another cluster.
func FormatForManifest(s *pb.GroupSettings) *Text { return Format(s, "retry_delay", "unconfirmed") }
