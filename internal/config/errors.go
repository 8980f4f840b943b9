package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/human"
)

// ErrConfig is wrapped by all errors of this package: the configuration has to be corrected (exit
// code 2).
var ErrConfig = errors.New("bad configuration")

// MarkInvalid marks an error that another package found in the configuration, so that it matches ErrConfig. The text
// of the error does not change.
func MarkInvalid(err error) error { return invalidError{err} }

type invalidError struct{ error }

func (e invalidError) Unwrap() []error { return []error{e.error, ErrConfig} }

// Error is one configuration error and its position.
type Error struct {
	File   string // file name, "environment" or "command line"
	Line   int    // 1-based; 0 when File is not a file
	Column int    // 1-based, in characters
	Msg    string // the error and the expected value
}

// Error gives "file:line:column: message".
func (e *Error) Error() string {
	switch {
	case e.File == "":
		return e.Msg
	case e.Line == 0:
		return e.File + ": " + e.Msg
	}
	return fmt.Sprintf("%s:%d:%d: %s", e.File, e.Line, e.Column, e.Msg)
}

// Unwrap makes errors.Is(err, ErrConfig) true.
func (e *Error) Unwrap() error { return ErrConfig }

// Errors are all faults of one configuration, one line each.
type Errors []*Error

// Error joins the faults with newlines.
func (e Errors) Error() string {
	lines := make([]string, len(e))
	for i, x := range e {
		lines[i] = x.Error()
	}
	return strings.Join(lines, "\n")
}

// Unwrap lets errors.Is and errors.As look at each fault.
func (e Errors) Unwrap() []error {
	errs := make([]error, len(e))
	for i, x := range e {
		errs[i] = x
	}
	return errs
}

// maxErrors bounds the report about a file that is not a configuration at all.
const maxErrors = 50

// report collects errors; it keeps the first maxErrors.
type report struct {
	errs Errors
}

func (r *report) add(o Origin, format string, args ...any) {
	if len(r.errs) > maxErrors {
		return
	}
	e := &Error{File: o.place(), Line: o.Line, Column: o.Column, Msg: fmt.Sprintf(format, args...)}
	if len(r.errs) == maxErrors {
		e.Msg = "too many errors; the rest are not shown"
	}
	r.errs = append(r.errs, e)
}

func (r *report) isFull() bool { return len(r.errs) > maxErrors }

func (r *report) err() error {
	if len(r.errs) == 0 {
		return nil
	}
	// By place, because it is read beside the file.
	slices.SortStableFunc(r.errs, func(a, b *Error) int {
		return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line, a.Column-b.Column)
	})
	return r.errs
}

// suggestions is how many known keys an error about an unknown one names.
const suggestions = 3

// didYouMean returns "; did you mean a, b or c?" with the known keys nearest to key.
func didYouMean(key string) string {
	near := nearest(key, suggestions)
	if len(near) == 0 {
		return ""
	}
	return "; did you mean " + orList(near) + "?"
}

// mostOff is by how many letters the fixed words of a pattern may differ.
const mostOff = 3

// nearest returns the at most n known keys with the smallest edit distance to key,
// nearest first, none that differs from it in more than two fifths. Free names of a pattern take the words that key has there.
func nearest(key string, n int) []string {
	type candidate struct {
		key      string
		distance int
	}
	words := splitKey(key)
	seen := map[string]bool{}
	var all []candidate
	for _, s := range settings().all {
		k := s.Key
		if countPlaceholders(s.words) > 0 {
			if len(s.words) != len(words) {
				continue
			}
			filled := slices.Clone(s.words)
			off := 0
			for i, w := range filled {
				if strings.HasPrefix(w, "$") {
					filled[i] = words[i]
				} else {
					off += human.EditDistance(w, words[i])
				}
			}
			if off > mostOff {
				continue // the free names alone make it look near
			}
			k = strings.Join(filled, ".")
		}
		if d := human.EditDistance(key, k); !seen[k] && d <= len(key)*2/5 {
			seen[k] = true
			all = append(all, candidate{k, d})
		}
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.distance, b.distance), strings.Compare(a.key, b.key))
	})
	out := make([]string, 0, n)
	for _, c := range all[:min(n, len(all))] {
		out = append(out, c.key)
	}
	return out
}

// The following functions keep secrets out of errors. After a typing mistake any part of a line may be one, so an error
// about a file shows no value.

// describeKey names the first word of a line with a syntax error. A word that is not a setting may be a secret that was
// wrapped onto its own line, or joined with its key.
func describeKey(key string) string {
	s, ok := lookup(canonicalKey(key))
	switch {
	case !ok:
		return "the first word of the line"
	case strings.HasPrefix(s.words[len(s.words)-1], "$"):
		return strconv.Quote(key[:strings.LastIndexByte(key, '.')+1] + "…")
	}
	return strconv.Quote(key)
}

// describeFound completes the error about a wrong value. It quotes only a value from a command, which has no line to look at.
func (e *entry) describeFound() string {
	switch {
	case e.value == "":
		return ", found nothing"
	case e.at.Kind == FromFile || e.at.Kind == FromEnvironment || e.set.Secret || strings.ContainsAny(e.value, "@?=/"):
		return ""
	}
	return `, found "` + shorten(e.value) + `"`
}

// describeChoice names a valid setting, with its value if that is a word of the table.
func (e *entry) describeChoice() string {
	if e.set.Type == TypeFlag || e.set.Type == TypeEnum {
		return e.key + ` = "` + e.value + `"`
	}
	return "this value of " + e.key
}

// describeReference returns a $(key) in the value of e for an error. In a password these characters may be there by chance.
func (e *entry) describeReference(ref string) string {
	if e.set.Secret || strings.ContainsAny(e.value, "@?") {
		ref = "…"
	}
	return "$(" + ref + ")"
}

// isWholeKey reports whether key is a setting that does not end in a free name.
func isWholeKey(key string) bool { return describeKey(key) == strconv.Quote(key) }
