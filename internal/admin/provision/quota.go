package provision

import (
	"cmp"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
)

// quotaTexts has the quotas that an operator has written, by account.Resource.
type quotaTexts [account.NumResources]string

// parseInto replaces the quotas whose text is not empty.
func (t quotaTexts) parseInto(quotas *account.Quotas) (err error) {
	for r := range account.NumResources {
		if t[r] == "" {
			continue
		}
		if quotas[r], err = account.ParseQuota(t[r]); err != nil {
			return fmt.Errorf("invalid %s: %w", r.Key(), err)
		}
	}
	return nil
}

// describeQuotas returns a detail for each quota that differs.
func describeQuotas(act action, former, requested account.Quotas) (parts []string) {
	for r := range account.NumResources {
		if former[r] != requested[r] {
			parts = append(parts, r.Key()+" "+describeUpdate(act, cmp.Or(former[r].String(), "default"), cmp.Or(requested[r].String(), "default")))
		}
	}
	return parts
}
