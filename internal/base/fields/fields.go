// Package fields encodes the numbers and strings of small binary records.
package fields

import (
	"encoding/binary"
	"errors"
)

// ErrMalformed means that a record ends inside a field.
var ErrMalformed = errors.New("the record is truncated or malformed")

// AppendNumbers appends each number as a uvarint.
func AppendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// AppendStrings appends each string behind its length.
func AppendStrings(b []byte, texts ...string) []byte {
	for _, s := range texts {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}

// Flag returns the number that stands for a boolean.
func Flag(on bool) uint64 {
	if on {
		return 1
	}
	return 0
}

// Reader consumes a record from the front. After an error every read returns zero, so a caller checks Err only once.
type Reader struct {
	Rest []byte
	Err  error
}

// Fail marks the record as malformed.
func (r *Reader) Fail() { r.Rest, r.Err = nil, ErrMalformed }

// Number reads a uvarint.
func (r *Reader) Number() uint64 {
	v, n := binary.Uvarint(r.Rest)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.Rest = r.Rest[n:]
	return v
}

// Count reads the length of a list whose elements take at least one byte each.
func (r *Reader) Count() int {
	n := r.Number()
	if n > uint64(len(r.Rest)) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Text reads a string.
func (r *Reader) Text() string {
	n := r.Count()
	s := string(r.Rest[:n])
	r.Rest = r.Rest[n:]
	return s
}
