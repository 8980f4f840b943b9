package authfile

import (
	"bytes"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// eachLine calls fn with each line, without its end, counting from 1.
func eachLine(data []byte, fn func(n int, line []byte) error) error {
	n := 0
	for line := range bytes.SplitSeq(textfile.Decode(data), []byte("\n")) {
		n++
		if err := fn(n, line); err != nil {
			return err
		}
	}
	return nil
}

// blankOrComment reports whether a line says nothing.
func blankOrComment(line []byte) bool {
	line = bytes.TrimSpace(line)
	return len(line) == 0 || line[0] == '#'
}
