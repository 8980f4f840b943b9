// Package output prints tables and messages in the formats of --format. Golden files define the exact output, so an
// update of a library cannot change it unnoticed.
package output

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"
)

// Format is one of the formats of --format.
type Format string

// The formats.
const (
	Human Format = "human" // VerneMQ's box; an empty table prints nothing
	JSON  Format = "json"  // VerneMQ's envelope
	CSV   Format = "csv"   // RFC 4180, header first
	YAML  Format = "yaml"  // a list of mappings
	JSONL Format = "jsonl" // one object per row and line
	API   Format = "api"   // the response of the admin API; package command prints it

	// --no-headers selects these instead of Human and CSV.
	bareRows Format = "bare"
	bareCSV  Format = "bare csv"
)

// Formats lists the formats in which this package prints tables.
func Formats() []string {
	return []string{string(Human), string(JSON), string(CSV), string(YAML), string(JSONL)}
}

// FlagValues lists the values of --format that every command accepts.
func FlagValues() []string { return append(Formats(), string(API)) }

// ParseFormat checks the value of --format. more are formats that one command
// has besides.
func ParseFormat(s string, more ...string) (Format, error) {
	valid := append(FlagValues(), more...)
	if slices.Contains(valid, s) {
		return Format(s), nil
	}
	return "", fmt.Errorf("unknown format %q: valid values are {%s}", s, strings.Join(valid, "|"))
}

// Structured reports whether values keep their types: cells may then be maps.
func (f Format) Structured() bool { return f == JSON || f == YAML || f == JSONL }

// WithoutHeader returns the format that prints a table as rows only: tab-separated for Human, and as CSV for CSV.
func (f Format) WithoutHeader() Format {
	if f == CSV {
		return bareCSV
	}
	return bareRows
}

// Table writes rows as they come, except in the human format, which needs all
// of them to know the widths.
type Table struct {
	w       *bufio.Writer
	format  Format
	columns []string
	csv     *csv.Writer
	human   [][]string
	rows    int
	header  string // begins the cells of a header, for colour
	footer  string // ends them
	// hidden columns are left out for people; widths are those that columns have at least.
	hidden []string
	widths Widths
	// room, minor and keepsColumns are set by Fit, OmitFirst and KeepColumns.
	room           int
	minor          []string
	keepsColumns   bool
	omitsOnlyMinor bool
	// whole and prefix make it a part of another table, see Part.
	whole  *Table
	prefix []any
}

// NewTable starts a table. Nothing is promised to be on w before Close.
func NewTable(w io.Writer, format Format, columns ...string) *Table {
	t := &Table{w: bufio.NewWriter(w), format: format, columns: columns}
	switch format {
	case CSV, bareCSV:
		t.format, t.csv = CSV, csv.NewWriter(t.w)
		t.csv.UseCRLF = true
		if format == CSV {
			_ = t.csv.Write(columns) // Close returns the error
		}
	case JSON:
		fmt.Fprint(t.w, `{"type":"table","table":[`)
	default: // the table for people needs all rows first, all others have no heading
	}
	return t
}

// Colour makes the header of a box bold.
func (t *Table) Colour() *Table {
	t.header, t.footer = "\x1b[1m", "\x1b[0m"
	return t
}

// Widths are the greatest widths that columns have had so far, by name. Boxes
// that share them keep their columns in place when values get longer or shorter.
type Widths map[string]int

// KeepWidths makes the columns of a box as wide as they were in former ones, and
// notes by how much they grow.
func (t *Table) KeepWidths(w Widths) { t.widths = w }

// Hide omits columns from the human format. The other formats always have all columns.
func (t *Table) Hide(columns ...string) { t.hidden = columns }

// Row writes one row; cells are nil (no value), string, []byte, bool, time.Time,
// a number or, in structured formats, a map of strings, in the order of the
// columns.
func (t *Table) Row(cells ...any) error {
	t.rows++
	if t.whole != nil {
		return t.whole.Row(append(slices.Clone(t.prefix), cells...)...)
	}
	switch t.format {
	case JSON:
		if t.rows > 1 {
			fmt.Fprint(t.w, ",")
		}
		return t.jsonRow(cells)
	case JSONL:
		if err := t.jsonRow(cells); err != nil {
			return err
		}
		return t.w.WriteByte('\n')
	case YAML:
		return t.yamlRow(cells)
	case CSV:
		return t.csv.Write(texts(cells, escapeCSV))
	case bareRows:
		var shown []string
		for i, cell := range texts(cells, escapeCell) {
			if !slices.Contains(t.hidden, t.columns[i]) {
				shown = append(shown, cell)
			}
		}
		_, err := fmt.Fprintln(t.w, strings.Join(shown, "\t"))
		return err
	default:
		t.human = append(t.human, texts(cells, escapePaddedCell))
		return nil
	}
}

// Part returns a table whose rows become rows of t, behind the cells of prefix. Its Close does not
// close t.
func (t *Table) Part(prefix ...any) *Table {
	return &Table{whole: t, prefix: prefix, format: t.format, w: t.w}
}

// Columns returns the names of the columns.
func (t *Table) Columns() []string { return t.columns }

// Rows returns the number of rows so far.
func (t *Table) Rows() int { return t.rows }

// Flush writes the rows so far, for streams. The human format writes nothing before Close.
func (t *Table) Flush() error {
	if t.csv != nil {
		t.csv.Flush()
	}
	return t.w.Flush()
}

// Close ends the table and reports the first error of writing.
func (t *Table) Close() error {
	if t.whole != nil {
		return nil
	}
	switch t.format {
	case JSON:
		fmt.Fprintln(t.w, "]}")
	case YAML:
		if t.rows == 0 {
			fmt.Fprintln(t.w, "[]")
		}
	case CSV:
		t.csv.Flush()
	case JSONL, bareRows:
	default:
		if err := t.box(); err != nil {
			return err
		}
	}
	return t.w.Flush()
}

func (t *Table) jsonRow(cells []any) error {
	fmt.Fprint(t.w, "{")
	for i, c := range cells {
		if i > 0 {
			fmt.Fprint(t.w, ",")
		}
		if payload, ok := c.([]byte); ok {
			fmt.Fprintf(t.w, "%s:", mustString(t.columns[i]))
			writePayload(t.w, payload)
			continue
		}
		v, err := jsonValue(c)
		if err != nil {
			return err
		}
		fmt.Fprintf(t.w, "%s:%s", mustString(t.columns[i]), v)
	}
	return t.w.WriteByte('}')
}

func jsonValue(v any) ([]byte, error) {
	switch x := v.(type) {
	case []byte:
		if utf8.Valid(x) {
			return mustString(string(x)), nil
		}
		return marshal(map[string][]byte{"base64": x})
	case time.Time:
		return mustString(x.UTC().Format(time.RFC3339)), nil
	default:
		return marshal(v)
	}
}

func mustString(s string) []byte {
	b, _ := marshal(s) // a string always has a JSON form
	return b
}

// marshal is json.Marshal without the escapes meant for HTML, and with those
// that a terminal needs.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, fmt.Errorf("encoding %T: %w", v, err)
	}
	return escapeJSON(bytes.TrimSpace(b.Bytes())), nil
}

func texts(cells []any, escape func(string) string) []string {
	out := make([]string, len(cells))
	for i, c := range cells {
		out[i] = text(c, escape)
	}
	return out
}

func text(v any, escape func(string) string) string {
	switch x := v.(type) {
	case nil:
		return ""
	case string:
		return escape(x)
	case []byte:
		return escape(string(x))
	case bool:
		return strconv.FormatBool(x)
	case time.Time:
		return x.UTC().Format(time.RFC3339)
	default:
		return fmt.Sprint(x)
	}
}

// Text writes a message as the result of a command. As in vmq-admin, it prints nothing in CSV.
func Text(w io.Writer, format Format, s string) error {
	var err error
	switch format {
	case JSON:
		_, err = fmt.Fprintf(w, "{\"type\":\"text\",\"text\":%s}\n", mustString(s))
	case JSONL:
		_, err = fmt.Fprintf(w, "{\"text\":%s}\n", mustString(s))
	case YAML:
		err = writeYAML(w, yamlMapping("text", yamlString(s)))
	case CSV:
	default:
		_, err = fmt.Fprintln(w, Escape(s))
	}
	return err
}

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
