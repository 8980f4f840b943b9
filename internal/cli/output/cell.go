package output

import "google.golang.org/protobuf/types/known/timestamppb"

// OrNone returns s as a cell, or an empty cell if s is empty.
func OrNone(s string) any {
	if s == "" {
		return nil
	}
	return s
}

// Time returns t as a cell, or an empty cell if t is nil.
func Time(t *timestamppb.Timestamp) any {
	if t == nil {
		return nil
	}
	return t.AsTime()
}

// Value returns *v as a cell, or an empty cell if v is nil.
func Value[T any](v *T) any {
	if v == nil {
		return nil
	}
	return *v
}
