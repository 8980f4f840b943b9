package meta

import (
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func addAnn() *metapb.Provision {
	return &metapb.Provision{PutAccounts: []*metapb.Account{{Name: "ann", Hash: "h"}}}
}

// A node that was down during a deletion never reports its old users as current.
func TestAccountsAreStaleUntilTheNodeHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3)
		late := nodes[2]
		if _, err := late.store.Provision(t.Context(), addAnn()); err != nil {
			t.Fatal(err)
		}
		late.crash()
		poll.Until(t, "ann is deleted", func() bool {
			_, err := nodes[0].store.Provision(t.Context(), &metapb.Provision{DropAccounts: []string{"ann"}})
			return err == nil
		})
		nodes[0].stop()
		nodes[1].stop()
		late.start()
		poll.Until(t, "it is isolated", late.store.IsIsolated)
		if table, isCurrent := late.store.Accounts(); isCurrent || table.Hash("ann") == "" {
			t.Fatalf("alone: current %v, %d users", isCurrent, table.UserCount())
		}
		nodes[0].start()
		poll.Until(t, "it has caught up", func() bool {
			table, isCurrent := late.store.Accounts()
			if isCurrent && table.Hash("ann") != "" {
				t.Error("a deleted user is current")
			}
			return isCurrent
		})
	})
}
