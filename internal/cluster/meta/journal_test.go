package meta

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func registration() *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_Register{Register: &metapb.Register{Client: "c", Durable: true, Expiry: 60}}}
}

func retained() *metapb.Command {
	m := &message.Message{Topic: "t", Payload: []byte("p"), Retain: true}
	return &metapb.Command{Op: &metapb.Command_SetRetained{SetRetained: &metapb.SetRetained{Message: m.AppendBinary(nil)}}}
}

func FuzzDecodeJournal(f *testing.F) {
	path := filepath.Join(f.TempDir(), "j")
	j, _, err := openJournal(vfs.Default, path)
	if err != nil {
		f.Fatal(err)
	}
	if err := errors.Join(j.append([]*metapb.Command{registration(), retained()}), j.close()); err != nil {
		f.Fatal(err)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add(b[:len(b)-3])
	f.Fuzz(func(t *testing.T, b []byte) {
		commands, good, err := decodeJournal(b)
		if err != nil {
			return
		}
		if good > len(b) {
			t.Fatalf("%d commands in %d bytes of %d", len(commands), good, len(b))
		}
		// The valid part decodes to the same without the torn end.
		again, all, err := decodeJournal(b[:good])
		if err != nil || all != good || len(again) != len(commands) {
			t.Fatalf("%d commands in %d bytes, without what follows %d in %d: %v", len(commands), good, len(again), all, err)
		}
	})
}

func TestJournalLosesOnlyItsTornEnd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "j")
	j, got, err := openJournal(vfs.Default, path)
	if err != nil || len(got) != 0 {
		t.Fatal(got, err)
	}
	for range 3 {
		if err := j.append([]*metapb.Command{registration()}); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(j.close(), os.Truncate(path, j.size-1)); err != nil {
		t.Fatal(err)
	}
	j, got, err = openJournal(vfs.Default, path)
	if err != nil || len(got) != 2 {
		t.Fatal(len(got), err)
	}
	if err := errors.Join(j.append([]*metapb.Command{retained()}), j.close()); err != nil {
		t.Fatal(err)
	}
	j, got, err = openJournal(vfs.Default, path)
	if err != nil || len(got) != 3 || got[2].GetSetRetained() == nil {
		t.Fatal(len(got), err)
	}
	if err := errors.Join(j.clear(state.Level), j.close()); err != nil {
		t.Fatal(err)
	}
}
