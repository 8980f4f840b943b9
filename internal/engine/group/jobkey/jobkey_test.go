package jobkey

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Stores and backups have these hashes, so they must not change.
func TestHashOf(t *testing.T) {
	if got, want := HashOf("jobs", "17"), (Hash{0x9cbfcf8215e70ca3, 0x75906b363a340200}); got != want {
		t.Errorf("got %#x, want %#x", got, want)
	}
	if HashOf("jobs/1", "7") == HashOf("jobs/", "17") {
		t.Error("the end of a topic is taken for the beginning of a key")
	}
}

func TestRecordIsReadAsItWasWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		number := func() uint64 { return rapid.Uint64().Draw(t, "number") }
		want, base := Record{Use{Hash{number(), number()}, ticket.Time(number())}, message.JobID{UnixMicro: int64(number()), Digest: number()}}, ticket.Time(number())
		r := fields.Reader{Rest: want.AppendValue(nil, base)}
		if got := ReadValue(&r, want.Hash.High, base); got != want || r.Err != nil || len(r.Rest) > 0 {
			t.Fatalf("got %+v and %+v, want %+v", got, r, want)
		}
	})
}

func TestFilterKnowsItsKeysAndFewOthers(t *testing.T) {
	const keys = 50_000
	f, wrong := NewFilter(keys), 0
	for i := range keys {
		f.Add(HashOf("jobs", fmt.Sprint(i)))
	}
	for i := range keys {
		if !f.MayHave(HashOf("jobs", fmt.Sprint(i))) {
			t.Fatalf("the filter lacks key %d", i)
		}
		if f.MayHave(HashOf("other", fmt.Sprint(i))) {
			wrong++
		}
	}
	if wrong > keys/2000 {
		t.Errorf("the filter may have %d of %d other keys", wrong, keys)
	}
}
