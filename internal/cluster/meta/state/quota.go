package state

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// EncodeQuotas writes the quotas that differ from the former ones to p. A command thus does not undo a concurrent change of the others.
func EncodeQuotas(p *metapb.Account, quotas, former account.Quotas) {
	encode := func(r account.Resource) *int32 {
		if quotas[r] == former[r] {
			return nil
		}
		return new(int32(quotas[r]))
	}
	p.MaxConnections = encode(account.Connections)
	p.MaxSessions = encode(account.Sessions)
	p.MaxMessageRate = encode(account.MessageRate)
}

// encodedQuotas has nil for each quota that stays as it is.
type encodedQuotas [account.NumResources]*int32

func listQuotas(p *metapb.Account) encodedQuotas {
	return encodedQuotas{p.MaxConnections, p.MaxSessions, p.MaxMessageRate}
}

// decodeQuotas returns quotas with the changes that p has.
func decodeQuotas(p *metapb.Account, quotas account.Quotas) account.Quotas {
	for r, value := range listQuotas(p) {
		if value != nil {
			quotas[r] = account.Quota(*value)
		}
	}
	return quotas
}

// ChangesQuotas reports whether p sets or removes a quota of a user.
func ChangesQuotas(p *metapb.Provision) bool {
	return slices.ContainsFunc(p.GetPutAccounts(), func(u *metapb.Account) bool { return listQuotas(u) != encodedQuotas{} })
}
