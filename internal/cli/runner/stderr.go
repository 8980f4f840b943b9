package runner

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"
)

const (
	// tailBytes limits the line of standard error that a failed attempt reports.
	tailBytes = 500
	// relayDelay limits the wait for the end of standard error, which a child in the background can keep open.
	relayDelay = time.Second
)

// errorRelay passes on the standard error of a program, and remembers its end.
type errorRelay struct {
	// input is for the program. The caller closes it after the start.
	input *os.File
	done  chan struct{}

	mu   sync.Mutex // guards tail
	tail []byte
}

func openErrorRelay(to io.Writer) (*errorRelay, error) {
	output, input, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("creating a pipe for standard error: %w", err)
	}
	r := &errorRelay{input: input, done: make(chan struct{})}
	go func() { // ends with the program and its children
		defer close(r.done)
		defer output.Close()
		_, _ = io.Copy(io.MultiWriter(r, to), output) // after an error, the program's next write fails too
	}()
	return r, nil
}

// Write implements io.Writer.
func (r *errorRelay) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tail = append(r.tail, p...)
	r.tail = r.tail[max(len(r.tail)-tailBytes, 0):]
	return len(p), nil
}

// awaitLastLine returns the printable characters of the last line that is not empty.
func (r *errorRelay) awaitLastLine() string {
	select {
	case <-r.done:
	case <-time.After(relayDelay):
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	text := strings.TrimSpace(strings.ToValidUTF8(string(r.tail), ""))
	line := text[strings.LastIndexAny(text, "\r\n")+1:]
	return strings.Join(strings.FieldsFunc(line, func(c rune) bool { return !unicode.IsPrint(c) }), " ")
}
