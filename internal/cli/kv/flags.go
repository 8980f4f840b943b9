package kv

import (
	"regexp"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/mqadmin/mqadmin/internal/base/human"
)

// ExtendFlags makes the durations of a set accept the units of human.ParseDuration, and its lists a space after each comma.
func ExtendFlags(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		value := &f.Value
		if completed, ok := f.Value.(*completedValue); ok {
			value = &completed.Value
		}
		switch f.Value.Type() {
		case "duration":
			*value = durationValue{*value}
		case "stringSlice":
			*value = listValue{*value, (*value).(pflag.SliceValue)}
		}
	})
}

type durationValue struct{ pflag.Value }

// Set implements pflag.Value.
func (v durationValue) Set(text string) error {
	d, err := human.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

type listValue struct {
	pflag.Value
	pflag.SliceValue
}

var spacedComma = regexp.MustCompile(`, +`)

// Set implements pflag.Value.
func (v listValue) Set(text string) error {
	return v.Value.Set(spacedComma.ReplaceAllString(text, ","))
}

// Since is a flag for the beginning of a period.
type Since struct {
	text   string
	moment human.Moment
}

// Set implements pflag.Value.
func (s *Since) Set(text string) (err error) {
	s.text = text
	s.moment, err = human.ParseMoment(text)
	return err
}

func (s *Since) String() string { return s.text }

// Type implements pflag.Value.
func (*Since) Type() string { return "time" }

// Timestamp returns nil if the flag was not given.
func (s *Since) Timestamp() *timestamppb.Timestamp {
	if s.text == "" {
		return nil
	}
	return timestamppb.New(s.moment.Before(time.Now()))
}
