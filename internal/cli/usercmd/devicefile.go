package usercmd

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// This file reads a list of devices as a spreadsheet saves it.

// device is one row of the file.
type device struct {
	line                     int
	name, password, clientID string
}

// The columns of the file.
const (
	nameColumn     = "name"
	passwordColumn = "password"
	clientIDColumn = "client_id"
)

// identifyColumn returns the column that a heading stands for, or "".
func identifyColumn(heading string) string {
	switch strings.ToLower(strings.Join(strings.Fields(strings.NewReplacer("_", "", "-", "").Replace(heading)), "")) {
	case "name", "user", "username":
		return nameColumn
	case "password":
		return passwordColumn
	case "clientid":
		return clientIDColumn
	}
	return ""
}

// header is the row that names the columns.
type header struct {
	line      int
	separator rune
	cells     []string
	// columns has the result of identifyColumn for each cell.
	columns []string
}

func (h header) countKnown() (n int) {
	for _, column := range h.columns {
		if column != "" {
			n++
		}
	}
	return n
}

// maxTitleRows is how many rows can precede the header.
const maxTitleRows = 50

func newCSVReader(text []byte, separator rune) *csv.Reader {
	r := csv.NewReader(bytes.NewReader(text))
	r.Comma, r.FieldsPerRecord, r.TrimLeadingSpace = separator, -1, separator != '\t'
	return r
}

// findHeader returns the first row that names the most columns, with any of the usual separators.
func findHeader(text []byte) (best header, _ error) {
	for _, separator := range ",;\t|" {
		r := newCSVReader(text, separator)
		r.LazyQuotes = true // a title may have any text
		for range maxTitleRows {
			cells, err := r.Read()
			if err != nil {
				break
			}
			h := header{separator: separator, cells: cells}
			h.line, _ = r.FieldPos(0)
			for _, cell := range cells {
				h.columns = append(h.columns, identifyColumn(cell))
			}
			if slices.Contains(h.columns, nameColumn) && h.countKnown() > best.countKnown() {
				best = h
			}
		}
	}
	for i, column := range best.columns {
		if first := slices.Index(best.columns, column); column != "" && first < i {
			return best, fmt.Errorf("line %d: the columns %.40q and %.40q both stand for %s; rename one", best.line, best.cells[first], best.cells[i], column)
		}
	}
	if best.line == 0 {
		return best, errors.New("no row names the columns; add a first row with name, and optionally password and client_id")
	}
	return best, nil
}

// readDevices also returns the headings of the columns that it has ignored. Its errors quote no password.
func readDevices(data []byte) (devices []device, ignored []string, _ error) {
	text := textfile.Decode(data)
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return nil, nil, errors.New("the file is not text in UTF-8; save it as \"CSV UTF-8\"")
	}
	h, err := findHeader(text)
	if err != nil {
		return nil, nil, err
	}
	for i, cell := range h.cells {
		if h.columns[i] == "" && strings.TrimSpace(cell) != "" {
			ignored = append(ignored, cell)
		}
	}
	lines := bytes.SplitAfterN(text, []byte("\n"), h.line) // the last element begins with the header
	r := newCSVReader(append(bytes.Repeat([]byte("\n"), h.line-1), lines[h.line-1]...), h.separator)
	firstLines := map[string]int{}
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			return devices, ignored, nil
		} else if err != nil {
			return nil, nil, err
		}
		if isBlank(cells) || slices.Equal(cells, h.cells) { // joined files repeat their header
			continue
		}
		d, err := h.parseRow(cells)
		if d.line, _ = r.FieldPos(0); err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", d.line, err)
		}
		if first := firstLines[d.name]; first > 0 {
			return nil, nil, fmt.Errorf("line %d: this device repeats the one in line %d", d.line, first)
		}
		firstLines[d.name] = d.line
		devices = append(devices, d)
	}
}

func isBlank(cells []string) bool { return strings.TrimSpace(strings.Join(cells, "")) == "" }

// roundedNumber matches what a spreadsheet makes of a long serial number.
var roundedNumber = regexp.MustCompile(`^\d[.,]\d+E\+\d+$`)

func (h header) parseRow(cells []string) (device, error) {
	read := func(column string) string {
		if i := slices.Index(h.columns, column); i >= 0 && i < len(cells) {
			return cells[i]
		}
		return ""
	}
	d := device{name: strings.TrimSpace(read(nameColumn)), password: read(passwordColumn), clientID: strings.TrimSpace(read(clientIDColumn))}
	switch {
	case len(cells) > len(h.cells) && !isBlank(cells[len(h.cells):]):
		return d, fmt.Errorf("the row has more cells than the header; put a value that contains %q in double quotes", h.separator)
	case len(cells) <= slices.IndexFunc(h.columns, func(c string) bool { return c == passwordColumn || c == clientIDColumn }):
		return d, fmt.Errorf("the row has fewer cells than the header; separate them with %q, or delete the row if it is no device", h.separator)
	case d.name == "":
		return d, errors.New("the name is empty")
	case slices.ContainsFunc([]string{d.name, d.password, d.clientID}, roundedNumber.MatchString):
		return d, errors.New("a spreadsheet has rounded a long number; format its column as text, and enter the values again")
	case strings.TrimSpace(d.password) != d.password:
		return d, errors.New("the password begins or ends with a space; remove it, or use \"user add\" for this device")
	}
	return d, nil
}
