package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
)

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
