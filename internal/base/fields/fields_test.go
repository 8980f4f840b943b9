package fields

import (
	"errors"
	"math"
	"testing"
)

func TestTruncatedRecordFails(t *testing.T) {
	b := AppendStrings(AppendNumbers(nil, math.MaxUint64, Flag(true)), "", "text")
	for n := range len(b) + 1 {
		r := Reader{Rest: b[:n]}
		large, flag, empty, text := r.Number(), r.Number(), r.Text(), r.Text()
		switch {
		case n < len(b) && errors.Is(r.Err, ErrMalformed) && text == "":
		case n == len(b) && r.Err == nil && large == math.MaxUint64 && flag == 1 && empty == "" && text == "text":
		default:
			t.Errorf("%d of %d bytes: %d %d %q %q, %v", n, len(b), large, flag, empty, text, r.Err)
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add(AppendNumbers(AppendStrings(nil, "text"), math.MaxUint64))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := Reader{Rest: b}
		if text, n := r.Text(), r.Count(); len(text)+n > len(b) || r.Err != nil && n+len(r.Rest) > 0 {
			t.Errorf("read %q and the count %d; left: %+v", text, n, r)
		}
	})
}
