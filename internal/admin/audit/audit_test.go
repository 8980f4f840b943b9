package audit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

func entry(i int) Entry {
	return Entry{
		Time: time.Unix(int64(i), 0).UTC(), Node: "n", Caller: fmt.Sprintf("uid %d", i%3), Method: "S/M" + fmt.Sprint(i%2),
		Arguments: `{"a":"\u001b"}`, Code: map[bool]string{true: "OK", false: "NotFound"}[i%5 > 0], Took: time.Duration(i),
	}
}

func TestTheNewestAreReadOverRotatedFiles(t *testing.T) {
	for _, compress := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), "audit.log")
		l, err := Open(logging.File{Path: path, Size: 1500, Keep: 100, Compress: compress})
		if err != nil {
			t.Fatal(err)
		}
		const n = 60
		for i := range n {
			if err := l.Add(entry(i)); err != nil {
				t.Fatal(err)
			}
		}
		if compress { // wait until the last rotated file is packed
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if files := l.file.Files(); len(files) < 4 {
			t.Errorf("%d files", len(files))
		}
		for _, q := range []Query{
			{Limit: 1},
			{Limit: 25},
			{Limit: 1000},
			{Limit: 10, Caller: "uid 1"},
			{Limit: 10, Method: "M1", Failed: true},
			{Limit: 1000, Since: time.Unix(40, 0)},
		} {
			var want []Entry
			for i := n - 1; i >= 0 && len(want) < q.Limit; i-- {
				if e := entry(i); q.match(e) {
					want = append([]Entry{e}, want...)
				}
			}
			got, err := l.Read(q)
			if d := cmp.Diff(want, got); d != "" || err != nil {
				t.Errorf("compressed %v, %+v: %v %s", compress, q, err, d)
			}
		}
		_ = l.Close()
	}
}

func TestATornLineIsLeftOut(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	if err := os.WriteFile(path, []byte(`{"time":"2026-01-01T00:00:00Z","ca`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := Open(logging.File{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := l.Add(entry(1)); err != nil {
		t.Fatal(err)
	}
	if got, err := l.Read(Query{Limit: 10}); err != nil || len(got) != 1 || got[0] != entry(1) {
		t.Errorf("%+v, %v", got, err)
	}
	if err := os.Rename(path, path+".away"); err != nil {
		t.Fatal(err)
	}
	if err := l.Reopen(); err != nil {
		t.Fatal(err)
	}
	if got, err := l.Read(Query{Limit: 10}); err != nil || len(got) != 0 {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestALineThatIsTooLongIsNamed: one call could write 1.4 MB, and nothing was
// shown from then on.
func TestALineThatIsTooLongIsNamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	long := `{"time":"2026-01-01T00:00:00Z","node":"n","caller":"key 1","method":"S/M","code":"NotFound","error":"` +
		strings.Repeat("x", 3*maxLine) + `","took_ns":1}`
	if err := os.WriteFile(path, []byte(long+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := Open(logging.File{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	big := entry(1)
	big.Arguments, big.Error = strings.Repeat("\x01", 1<<20), strings.Repeat("ü", 1<<20)
	big.Caller, big.Target = strings.Repeat("c", 1<<20), strings.Repeat("t", 1<<20)
	for _, e := range []Entry{big, entry(2)} {
		if err := l.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	got, err := l.Read(Query{Limit: 10})
	if err != nil || len(got) != 3 {
		t.Fatalf("%d entries, %v", len(got), err)
	}
	want := Entry{
		Time: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), Node: "n", Caller: "key 1", Method: "S/M", Code: "NotFound",
		Error: fmt.Sprintf("line 1 of audit.log is too long to be shown: %d bytes", len(long)+1),
	}
	if d := cmp.Diff(want, got[0]); d != "" {
		t.Error(d)
	}
	if e := got[1]; len(e.Arguments) > maxArguments+3 || len(e.Error)+len(e.Caller)+len(e.Target) > 3*(maxText+3) || !strings.HasSuffix(e.Error, "ü…") {
		t.Errorf("%d, %d, %d and %d bytes", len(e.Arguments), len(e.Error), len(e.Caller), len(e.Target))
	}
	if got[2] != entry(2) {
		t.Errorf("%+v", got[2])
	}
}
