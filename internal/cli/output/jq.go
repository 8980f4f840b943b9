package output

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/itchyny/gojq"
)

// Query is a compiled jq expression. It cannot read files or the environment.
type Query struct{ code *gojq.Code }

// ParseQuery compiles a jq expression.
func ParseQuery(expression string) (*Query, error) {
	parsed, err := gojq.Parse(expression)
	if err != nil {
		return nil, err
	}
	code, err := gojq.Compile(parsed)
	if err != nil {
		return nil, err
	}
	return &Query{code}, nil
}

// Write prints each result of the query on its own line. Like jq -r, it prints strings without quotes.
// Control characters in them are escaped only for a terminal, so that scripts get the exact values.
func (q *Query) Write(ctx context.Context, out io.Writer, input map[string]any, isTerminal bool) error {
	w := bufio.NewWriter(out)
	results := q.code.RunWithContext(ctx, input)
	for v, ok := results.Next(); ok; v, ok = results.Next() {
		switch v := v.(type) {
		case error:
			if halt, ok := errors.AsType[*gojq.HaltError](v); ok && halt.Value() == nil {
				return w.Flush()
			}
			return errors.Join(fmt.Errorf("--jq: %w", v), w.Flush())
		case string:
			if isTerminal {
				v = escapeKeepingLayout(v)
			}
			fmt.Fprintln(w, v)
		default:
			if err := WriteJSON(w, v); err != nil {
				return err
			}
		}
	}
	return w.Flush()
}

// escapeKeepingLayout is Escape without escaping the tabs and line breaks that a query may put between values.
func escapeKeepingLayout(s string) string {
	var b strings.Builder
	for {
		i := strings.IndexAny(s, "\t\n")
		if i < 0 {
			return b.String() + Escape(s)
		}
		b.WriteString(Escape(s[:i]) + s[i:i+1])
		s = s[i+1:]
	}
}

// WriteJSON prints a decoded JSON value on one line, with sorted keys.
func WriteJSON(w io.Writer, v any) error {
	b, err := gojq.Marshal(v)
	if err != nil {
		return fmt.Errorf("encoding JSON: %w", err)
	}
	_, err = w.Write(append(escapeJSON(b), '\n'))
	return err
}
