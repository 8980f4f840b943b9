package meta

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

func TestFailedCompactionLosesNoCommand(t *testing.T) {
	commands := func(topics ...string) (list []*metapb.Command) {
		for _, topic := range topics {
			list = append(list, state.NewCommand(&metapb.DeleteRetained{Topic: topic}))
		}
		return list
	}
	fs := vfs.NewMem()
	j, _, err := openJournal(fs, "/journal")
	if err = errors.Join(err, j.append(commands("a", "a", "b"))); err != nil {
		t.Fatal(err)
	}
	if j.path = "/missing/journal"; j.replace(commands("a", "b")) == nil {
		t.Fatal("the compaction did not fail")
	}
	j.path = "/journal"
	if err := errors.Join(j.append(commands("c")), j.close()); err != nil {
		t.Fatal(err)
	}
	_, stored, err := openJournal(fs, "/journal")
	got := ""
	for _, c := range stored {
		got += c.GetDeleteRetained().GetTopic()
	}
	if err != nil || got != "abc" {
		t.Errorf("the journal has %q, error %v", got, err)
	}
}
