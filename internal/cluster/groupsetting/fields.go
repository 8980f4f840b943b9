package groupsetting

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// fields converts one setting between its forms. There is an implementation for each type of value.
//
//	text  <- format, parse ->  API  <- describe, merge ->  declaration  <- load, store ->  metadata
type fields interface {
	// parse returns an error that continues a sentence after the key.
	parse(text string) error
	format() (text string, isOff bool)
	describe()
	// merge ignores a field that is absent. It returns false if the declaration has no value for a word.
	merge() (isValid bool)
	store()
	load()
}

// count is a whole number.
type count struct {
	value  *int64
	api    **int64
	stored *int64
}

func (f count) parse(text string) error { return parseCount(text, f.api) }
func (f count) format() (string, bool)  { return formatCount(*f.api) }
func (f count) describe()               { *f.api = new(*f.value) }
func (f count) store()                  { *f.stored = *f.value }
func (f count) load()                   { *f.value = *f.stored }

func (f count) merge() bool {
	*f.value = *cmp.Or(*f.api, f.value)
	return true
}

// smallCount is a whole number that the metadata stores in 32 bits.
type smallCount struct {
	value  *int
	api    **int64
	stored *uint32
}

func (f smallCount) parse(text string) error { return parseCount(text, f.api) }
func (f smallCount) format() (string, bool)  { return formatCount(*f.api) }
func (f smallCount) describe()               { *f.api = new(int64(*f.value)) }
func (f smallCount) store()                  { *f.stored = uint32(*f.value) }
func (f smallCount) load()                   { *f.value = int(*f.stored) }

func (f smallCount) merge() bool {
	if *f.api != nil {
		*f.value = int(**f.api)
	}
	return true
}

// groupedDigits matches a number as the console prints it.
var groupedDigits = regexp.MustCompile(`^\d{1,3}(,\d{3})+$`)

// ParseCount reads a number that is not negative, such as 50000 or 50,000.
func ParseCount(text string) (int64, bool) {
	if groupedDigits.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && n >= 0
}

func parseCount(text string, api **int64) error {
	n, ok := ParseCount(text)
	if !ok {
		return errors.New("must be a whole number, or 0")
	}
	*api = &n
	return nil
}

func formatCount(api *int64) (text string, isOff bool) {
	n := valueOf(api)
	return strconv.FormatInt(n, 10), n == 0
}

// size is a number of bytes.
type size struct{ count }

func (f size) parse(text string) error {
	n, ok := human.ParseSize(text)
	if !ok {
		return errors.New("must be a size such as 500MB, or 0")
	}
	*f.api = &n
	return nil
}

func (f size) format() (string, bool) {
	n := valueOf(*f.api)
	return human.FormatSize(n), n == 0
}

// duration is a time that needs a unit. The metadata stores it in milliseconds.
type duration struct {
	value  *time.Duration
	api    **durationpb.Duration
	stored *int64
}

func (f duration) parse(text string) error { return f.setParsed(human.ParseDuration(text)) }
func (f duration) describe()               { *f.api = durationpb.New(*f.value) }
func (f duration) store()                  { *f.stored = f.value.Milliseconds() }
func (f duration) load()                   { *f.value = groupinfo.FromMillis(*f.stored) }

func (f duration) setParsed(d time.Duration, err error) error {
	switch {
	case errors.Is(err, human.ErrNoUnit):
		return err
	case err != nil || d < 0:
		return errors.New("must be a duration such as 30s or 7d, or 0")
	}
	*f.api = durationpb.New(d)
	return nil
}

func (f duration) format() (string, bool) {
	if d := (*f.api).AsDuration(); d != 0 {
		return d.String(), false
	}
	return "0", true
}

func (f duration) merge() bool {
	if *f.api != nil {
		*f.value = (*f.api).AsDuration()
	}
	return true
}

// pause is a duration that may be a bare number of seconds. That is safe only for a time that ends no job.
type pause struct{ duration }

func (f pause) parse(text string) error { return f.setParsed(human.ParseSeconds(text)) }

// retention is a duration that is shown in days, and that the API omits while it is 0.
type retention struct{ duration }

func (f retention) format() (string, bool) { return FormatDays((*f.api).AsDuration()), *f.api == nil }

func (f retention) describe() {
	if *f.value != 0 {
		f.duration.describe()
	}
}

// FormatDays formats a duration, in days if it has no remainder.
func FormatDays(d time.Duration) string {
	const day = 24 * time.Hour
	if d%day == 0 {
		return strconv.FormatInt(int64(d/day), 10) + "d"
	}
	return d.String()
}

// word is text that is the same in all forms.
type word struct {
	value  *string
	api    **string
	stored *string
}

func (f word) format() (string, bool) { return valueOf(*f.api), valueOf(*f.api) == "" }
func (f word) describe()              { *f.api = new(*f.value) }
func (f word) store()                 { *f.stored = *f.value }
func (f word) load()                  { *f.value = *f.stored }

func (f word) parse(text string) error {
	*f.api = &text
	return nil
}

func (f word) merge() bool {
	*f.value = *cmp.Or(*f.api, f.value)
	return true
}

// defaultWord is the text for an optionalWord that is empty.
const defaultWord = "default"

// optionalWord is a word that may be empty, so that a setting of the broker applies.
type optionalWord struct{ word }

func (f optionalWord) parse(text string) error {
	if text == defaultWord {
		text = ""
	}
	return f.word.parse(text)
}

func (f optionalWord) format() (string, bool) {
	text, isOff := f.word.format()
	return cmp.Or(text, defaultWord), isOff
}

// noText is the text for an optionalText that is empty.
const noText = "none"

// optionalText is any text, which the API omits while it is empty.
type optionalText struct{ word }

func (f optionalText) parse(text string) error {
	if text == noText {
		text = ""
	}
	return f.word.parse(text)
}

func (f optionalText) format() (string, bool) {
	text, isOff := f.word.format()
	return cmp.Or(text, noText), isOff
}

func (f optionalText) describe() {
	if *f.value != "" {
		f.word.describe()
	}
}

// choice is one of two words in text and in the API, and a bool elsewhere.
type choice struct {
	value           *bool
	api             **string
	stored          *bool
	ifFalse, ifTrue string
}

func (f choice) store() { *f.stored = *f.value }
func (f choice) load()  { *f.value = *f.stored }

func (f choice) parse(text string) error {
	*f.api = &text
	return nil
}

func (f choice) format() (string, bool) {
	text := cmp.Or(valueOf(*f.api), f.ifFalse)
	return text, text == f.ifFalse
}

func (f choice) describe() {
	text := f.ifFalse
	if *f.value {
		text = f.ifTrue
	}
	*f.api = &text
}

func (f choice) merge() bool {
	if *f.api == nil {
		return true
	}
	*f.value = **f.api == f.ifTrue
	return *f.value || **f.api == f.ifFalse
}

// flag is a bool in all forms.
type flag struct {
	value  *bool
	api    **bool
	stored *bool
}

func (f flag) format() (string, bool) { return strconv.FormatBool(valueOf(*f.api)), !valueOf(*f.api) }
func (f flag) describe()              { *f.api = new(*f.value) }
func (f flag) store()                 { *f.stored = *f.value }
func (f flag) load()                  { *f.value = *f.stored }

func (f flag) parse(text string) error {
	isOn, err := strconv.ParseBool(text)
	if err != nil {
		return errors.New("must be true or false")
	}
	*f.api = &isOn
	return nil
}

func (f flag) merge() bool {
	*f.value = *cmp.Or(*f.api, f.value)
	return true
}

// valueOf returns the value of an optional field, or zero if it is absent.
func valueOf[T int64 | string | bool](optional *T) (value T) {
	if optional != nil {
		value = *optional
	}
	return value
}
