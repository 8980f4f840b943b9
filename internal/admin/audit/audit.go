// Package audit writes and reads the audit log, a rotated file with one line of JSON for each administrative
// call.
package audit

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// Entry is one call.
type Entry struct {
	Time time.Time `json:"time"` // when it ended
	Node string    `json:"node"` // that wrote the entry
	// Caller is a uid, certificate, API key or node; For is the caller for whom a node acted.
	Caller string `json:"caller"`
	For    string `json:"for,omitempty"`
	// Remote is the caller's address, if it came over the network.
	Remote string `json:"remote,omitempty"`
	Method string `json:"method"`
	// Arguments are the request as JSON, without secrets.
	Arguments string `json:"arguments,omitempty"`
	// Target is the member that was to answer, if it was another one.
	Target string        `json:"target,omitempty"`
	Code   string        `json:"code"`
	Error  string        `json:"error,omitempty"`
	Took   time.Duration `json:"took_ns"`
}

// Limits of the texts of an entry in bytes, as names, arguments and errors may have any length.
const (
	maxArguments = 4096
	maxText      = 1024
)

// Bounded returns e with its long texts cut.
func (e Entry) Bounded() Entry {
	e.Arguments = Shorten(e.Arguments, maxArguments)
	for _, s := range []*string{&e.Node, &e.Caller, &e.For, &e.Remote, &e.Method, &e.Target, &e.Error} {
		*s = Shorten(*s, maxText)
	}
	return e
}

// Shorten cuts a text behind a whole character, and marks that.
func Shorten(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit], "") + "…"
}

// Log is the file.
type Log struct{ file logging.Rotating }

// Open opens the file, or makes it.
func Open(f logging.File) (*Log, error) {
	file, err := logging.OpenFile(f)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	return &Log{file}, nil
}

// Add writes one entry.
func (l *Log) Add(e Entry) error {
	e = e.Bounded()
	e.Time = e.Time.UTC()
	b, err := json.Marshal(e)
	if err == nil {
		_, err = l.file.Write(append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("writing the audit log: %w", err)
	}
	return nil
}

// Reopen opens the file at its path again, after it was renamed.
func (l *Log) Reopen() error { return l.file.Reopen() }

// Close closes the file.
func (l *Log) Close() error { return l.file.Close() }

// Query chooses entries; zero fields choose all.
type Query struct {
	Limit int
	// Since is inclusive, and Until is exclusive.
	Since, Until time.Time
	// These are parts of the fields of an entry, in any letter case. Caller also matches Entry.For.
	Caller, Method, Arguments string
	Failed                    bool
}

func (q Query) match(e Entry) bool {
	isInPeriod := !e.Time.Before(q.Since) && (q.Until.IsZero() || e.Time.Before(q.Until))
	return isInPeriod && (contains(e.Caller, q.Caller) || contains(e.For, q.Caller)) &&
		contains(e.Method, q.Method) && contains(e.Arguments, q.Arguments) && (!q.Failed || e.Code != "OK")
}

func contains(text, part string) bool {
	return part == "" || strings.Contains(strings.ToLower(text), strings.ToLower(part))
}

// Read returns the newest q.Limit entries that pass, oldest first. Lines that
// cannot be read, such as the last one of a process that was killed, are left
// out. Of a line that is too long the beginning counts, and the entry says so.
func (l *Log) Read(q Query) ([]Entry, error) {
	var out []Entry
	for _, name := range l.file.Files() {
		if len(out) >= q.Limit {
			break
		}
		older, err := read(name, q, q.Limit-len(out))
		if errors.Is(err, fs.ErrNotExist) {
			continue // rotated away in this moment
		}
		if err != nil {
			return nil, fmt.Errorf("reading the audit log: %w", err)
		}
		out = append(older, out...)
	}
	return out, nil
}

// read returns the last entries of one file that pass.
func read(name string, q Query, limit int) ([]Entry, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var r io.Reader = f
	if strings.HasSuffix(name, ".gz") {
		z, err := gzip.NewReader(f)
		if err != nil {
			return nil, err
		}
		r = z
	}
	var ring []Entry
	next := 0
	lines := lines{r: bufio.NewReaderSize(r, maxLine), name: name}
	for lines.next() {
		e := lines.entry
		if !q.match(e) {
			continue
		}
		if len(ring) < limit {
			ring = append(ring, e)
			continue
		}
		ring[next] = e
		next = (next + 1) % limit
	}
	return append(ring[next:], ring[:next]...), lines.err
}

// maxLine limits the part of a line that is read, in bytes. Entries are far below it, but the file
// may have foreign lines.
const maxLine = 1 << 17

// lines reads a file's entries one after the other.
type lines struct {
	r      *bufio.Reader // its buffer is maxLine long
	name   string
	number int
	entry  Entry
	over   bool
	err    error // why it was over before the end
}

// next reads up to the next line that holds an entry; false at the end.
func (l *lines) next() bool {
	for !l.over {
		l.number++
		line, err := l.r.ReadSlice('\n')
		l.entry = Entry{}
		if errors.Is(err, bufio.ErrBufferFull) {
			l.entry = beginning(line)
			rest := 0
			for errors.Is(err, bufio.ErrBufferFull) {
				line, err = l.r.ReadSlice('\n')
				rest += len(line)
			}
			l.end(err)
			l.entry.Error = fmt.Sprintf("line %d of %s is too long to be shown: %d bytes", l.number, filepath.Base(l.name), maxLine+rest)
			return true
		}
		l.end(err)
		if json.Unmarshal(bytes.TrimSpace(line), &l.entry) == nil {
			return true
		}
	}
	return false
}

// end notes that nothing comes behind err.
func (l *lines) end(err error) {
	l.over = err != nil
	if err != nil && !errors.Is(err, io.EOF) {
		l.err = err
	}
}

// beginning returns the fields of an entry whose line is incomplete.
func beginning(line []byte) Entry {
	d := json.NewDecoder(bytes.NewReader(line))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return Entry{}
	}
	fields := map[string]any{}
	for {
		key, err := d.Token()
		name, ok := key.(string)
		if err != nil || !ok {
			break
		}
		var value any
		if d.Decode(&value) != nil {
			break
		}
		fields[name] = value
	}
	var e Entry
	if b, err := json.Marshal(fields); err == nil {
		_ = json.Unmarshal(b, &e) // fields with a wrong type stay empty
	}
	return e.Bounded()
}
