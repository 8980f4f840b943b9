package backupfile

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

// fill gives every field in v a value of its own.
func fill(v reflect.Value, next *uint64) {
	*next++
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, next)
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), next)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), next)
	case kind == reflect.String:
		v.SetString(string(rune('A' + *next)))
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(int64(*next))
	default:
		v.SetUint(*next)
	}
}

// A new field of a job fails this test until its stored form has it.
func TestFileKeepsEveryFieldOfAJob(t *testing.T) {
	var whole storedjob.Job
	fill(reflect.ValueOf(&whole).Elem(), new(uint64))
	whole.Request = 2 // it has two bits
	var file bytes.Buffer
	w, err := NewWriter(&file, &Header{})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.AddQueued(Queued{Message: &message.Message{Topic: "t"}, Entry: Entry{Group: "g", Filter: "t", Job: whole}, WithoutSession: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Finish(); err != nil {
		t.Fatal(err)
	}
	var read storedjob.Job
	if _, err := Read(&file, Visitor{OnQueued: func(q Queued) error { read = q.Entry.Job; return nil }}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(whole, read); diff != "" {
		t.Errorf("the job differs (-saved +read):\n%s", diff)
	}
}
