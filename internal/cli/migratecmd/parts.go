package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// VerneMQ builds a whole list before it answers, has no pages, and closes the connection after a
// minute. So a long list is requested in parts, which a regular expression selects by the last
// digits of a column.

// errNoAnswer is the error of a request that VerneMQ has received and not answered.
var errNoAnswer = errors.New("the server closed the connection without a response")

// maxDigits is how many digits select a part at most.
const maxDigits = 3

// readList calls fn with each row of a list. column is the one by which the list may be split.
func readList[T any](ctx context.Context, s *source, path, column string, fields []string, fn func(*T)) error {
	count := 0
	read := func(filter ...string) error {
		return table(ctx, s, path, slices.Concat(fields, filter), func(row *T) { count++; fn(row) })
	}
	unanswered := read()
	if !errors.Is(unanswered, errNoAnswer) {
		return unanswered
	}
	if err := readParts(func(expression string) error { return read(column + "=~" + expression) }, "[^0-9]*$", maxDigits); err != nil {
		return err
	}
	if count == 0 { // this version does not select by expressions
		return unanswered
	}
	return nil
}

// readParts reads the rows that match ending: those without a further digit, and one part for each digit before it.
func readParts(read func(expression string) error, ending string, digits int) error {
	for digit := range 10 {
		longer := fmt.Sprint(digit, ending)
		err := read(longer)
		if errors.Is(err, errNoAnswer) && digits > 1 {
			err = readParts(read, "[^0-9]*"+longer, digits-1)
		}
		if err != nil {
			return err
		}
	}
	return read("^" + ending)
}
