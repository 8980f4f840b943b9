package storedjob

import (
	"encoding/hex"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/base/fields"
)

func TestEncodingOfTheLastFailure(t *testing.T) {
	job := Job{Since: 1, Failures: 2, Due: 3, LastFailure: &Failure{Member: "w", Error: "down", Code: 0x83}}
	encoded := job.AppendBinary(nil)
	if got, want := hex.EncodeToString(encoded), "01000000000200c0800403017704646f776e8301"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	var read Job
	r := fields.Reader{Rest: encoded}
	read.Read(&r, false)
	if diff := cmp.Diff(job, read); diff != "" || r.Err != nil || len(r.Rest) > 0 {
		t.Errorf("%v, %d bytes left: %s", r.Err, len(r.Rest), diff)
	}
	if job.WithoutAttempt().LastFailure != nil {
		t.Error("a backup would have a field that release 0.9 cannot read")
	}
}
