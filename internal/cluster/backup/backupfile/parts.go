package backupfile

import "io"

// JoinParts returns a reader of a file that arrives in parts. next returns io.EOF after the last part.
func JoinParts(next func() ([]byte, error)) io.Reader { return &partReader{next: next} }

type partReader struct {
	next func() ([]byte, error)
	rest []byte
	err  error
}

func (r *partReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.next()
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
