// The post-quantum key exchange would be a twentieth of all CPU time here.
//
//go:debug tlsmlkem=0
package advice

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestMain(m *testing.M) { os.Exit(simulation.Main(m)) }

// row tests one way in which a finding tells the operator to act.
type row struct {
	kind finding.Kind
	// way distinguishes several rows of one kind.
	way string
	// nodes is the size of the simulated cluster, by default 2. A pair has the netsplit settings on.
	nodes int
	// settings override those of every node.
	settings map[string]string
	// prepare is called before the simulated nodes start. It may be nil.
	prepare func(*site)
	// run creates the condition in a simulated cluster, calls find, and follows the advice.
	run func(*site)
	// hasProvider gives the host of runReal an identity provider and a console.
	hasProvider bool
	// runReal replaces run in a row that needs a broker with real files.
	runReal func(*host)
}

func listRows() []row {
	return slices.Concat(
		listMemberRows(),
		listLinkRows(),
		listCheckRows(),
		listFilterRows(),
		listClockRows(),
		listSignOnRows(),
		listClientRows(),
		listConsumerRows(),
		listNetsplitRows(),
		listWitnessRows(),
		listWeaknessRows(),
		listGroupRows(),
		listHistoryRows(),
		listWaitRows(),
		listSinkRows(),
		listNoteRows(),
		listReadinessRows(),
		listResourceRows(),
		listBacklogRows(),
		listNetworkRows(),
		listFileRows(),
		listRevocationRows(),
	)
}

func TestAdvice(t *testing.T) {
	runRows(t, slices.DeleteFunc(listRows(), func(r row) bool { return r.run == nil }), runOnSite)
}

// TestAdviceInRealTime is separate, so that the other rows can run at the lowest priority.
func TestAdviceInRealTime(t *testing.T) {
	runRows(t, slices.DeleteFunc(listRows(), func(r row) bool { return r.run != nil }), runOnHost)
}

func runRows(t *testing.T, rows []row, run func(*testing.T, row)) {
	if testing.Short() {
		t.Skip("it starts a cluster for each finding")
	}
	for _, r := range rows {
		t.Run(strings.TrimSpace(string(r.kind)+" "+r.way), func(t *testing.T) {
			t.Parallel()
			run(t, r)
		})
	}
}
