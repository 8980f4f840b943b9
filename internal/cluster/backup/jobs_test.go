package backup

import (
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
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

// A new field of a job fails this test until backups have it, or it is listed here.
func TestBackupKeepsEveryFieldOfAJob(t *testing.T) {
	// A restore begins a new attempt, and counts the job again.
	ofOneAttempt := cmpopts.IgnoreFields(msgstore.Job{},
		"DispatchID", "Refusers", "Window", "IsBound", "IsTooLarge", "ShowsAttempt", "LeavesRoom", "IsUncounted", "Request")
	var e msgstore.Entry
	fill(reflect.ValueOf(&e.Job).Elem(), new(uint64))
	l := loader{s: &Service{cfg: Config{Policy: func() string { return "" }}}}
	if diff := cmp.Diff(e.Job, l.decodeJob(encodeEntry(&e).Job), ofOneAttempt); diff != "" {
		t.Errorf("the restored job differs (-saved +restored):\n%s", diff)
	}
}
