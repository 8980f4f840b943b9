package state

import (
	"errors"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestRestoreExcludesClientsAndEarlierRestores(t *testing.T) {
	importFor := func(restore uint64) *metapb.Command {
		return NewCommand(&metapb.ImportSession{Session: &metapb.Session{Client: "restored", Durable: true, OfflineSince: 1}, Restore: restore})
	}
	m := NewMachine(t)
	for i, step := range []struct {
		command *metapb.Command
		want    error
	}{
		{registerCmd(message.BridgePrefix+"a", false, true), nil},
		{registerCmd(message.WorkerPrefix+"sink/a", true, false), nil},
		{NewCommand(&metapb.SetRestore{Id: 1}), nil},
		{registerCmd("client", true, false), ErrRestoring},
		{registerCmd(message.WorkerPrefix+"sink/a", true, false), ErrRestoring},
		{registerCmd(message.BridgePrefix+"b", false, true), nil},
		{importFor(1), nil},
		{NewCommand(&metapb.SetRestore{Id: 2}), nil},
		{importFor(1), ErrRestoreReplaced},
		{NewCommand(&metapb.SetRestore{Id: 1, Finished: true}), ErrRestoreReplaced},
		{NewCommand(&metapb.SetRestore{Id: 2, Finished: true}), nil},
		{registerCmd("client", true, false), nil},
		{NewCommand(&metapb.SetRestore{Id: 3}), ErrHasSessions},
	} {
		m.index++
		if r, err := m.state.Apply(m.index, m.maker.from(1, step.command)); err != nil || !errors.Is(r.Err, step.want) {
			t.Fatalf("step %d: got %v and %v, want %v", i, r.Err, err, step.want)
		}
		m.Restart()
	}
}

func TestOnlyACompletedRestoreIsRemembered(t *testing.T) {
	m := NewMachine(t)
	for i, step := range []struct {
		command *metapb.SetRestore
		want    string
	}{
		{&metapb.SetRestore{Id: 1}, ""},
		{&metapb.SetRestore{Id: 1, Finished: true, FileHash: []byte("a")}, "a"},
		{&metapb.SetRestore{Id: 2}, ""},
		{&metapb.SetRestore{Id: 1, Finished: true, FileHash: []byte("a")}, ""},
		{&metapb.SetRestore{Id: 2, Finished: true}, ""},
	} {
		m.index++
		if _, err := m.state.Apply(m.index, m.maker.from(1, NewCommand(step.command))); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		if got := string(m.state.RestoredFile()); got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}
