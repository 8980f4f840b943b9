package command

import (
	"errors"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/base/human"
)

// Times is a flag that vmq-admin defines as a number of seconds or milliseconds. It also accepts a duration such as
// 30s.
type Times struct {
	n    *int
	unit time.Duration
}

var _ pflag.Value = Times{}

// InSeconds converts to whole seconds in n, whose value is the default.
func InSeconds(n *int) Times { return Times{n, time.Second} }

// InMilliseconds converts to milliseconds in n, whose value is the default.
func InMilliseconds(n *int) Times { return Times{n, time.Millisecond} }

func (t Times) String() string {
	if t.n == nil { // pflag asks a zero value
		return "0"
	}
	return strconv.Itoa(*t.n)
}

// Type implements pflag.Value: help shows it.
func (t Times) Type() string {
	if t.unit == time.Millisecond {
		return "milliseconds"
	}
	return "seconds"
}

// Set implements pflag.Value.
func (t Times) Set(s string) error {
	if n, err := strconv.Atoi(s); err == nil {
		*t.n = n
		return nil
	}
	d, err := human.ParseDuration(s)
	if err != nil || d%t.unit != 0 {
		return errors.New("expected " + t.Type() + ", or a duration such as 30s")
	}
	*t.n = int(d / t.unit)
	return nil
}
