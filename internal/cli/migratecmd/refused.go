package migratecmd

import (
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
)

// noteRefusedFilters names the imported subscriptions that the ACL rules of this cluster would refuse.
func (in *importer) noteRefusedFilters(sessions []*session) {
	listed, omitted := 0, uint64(0)
	hasKind := map[bool]bool{}
	for _, s := range sessions {
		refused := s.imported.GetRefusedSubscriptions()
		if len(refused) > 0 && listed >= maxListedFailures {
			omitted++
		}
		isListed := listed < maxListedFailures
		for _, r := range refused {
			hasKind[r.GetWide()] = true
			if isListed {
				listed++
				in.addNote("warning: the ACL rules will refuse %s", r.GetText())
			}
		}
	}
	if omitted > 0 {
		in.addNote("warning: the ACL rules will also refuse filters of %s", human.Count(omitted, "further client"))
	}
	for _, isWide := range []bool{true, false} {
		if hasKind[isWide] {
			in.addNote("note: when its client connects, a refused subscription is removed and its queued messages are not sent; %s",
				remedy.AdviseOnRefusedFilter(isWide))
		}
	}
}
