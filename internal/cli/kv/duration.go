package kv

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// ParseDuration parses every duration on the command line. It is time.ParseDuration with the further units min, d and w.
func ParseDuration(text string) (time.Duration, error) {
	return time.ParseDuration(regexp.MustCompile(`[0-9.]+[a-z]+`).ReplaceAllStringFunc(text, func(part string) string {
		unit := strings.TrimLeft(part, "0123456789.")
		minutes := map[string]float64{"min": 1, "d": 24 * 60, "w": 7 * 24 * 60}[unit]
		n, err := strconv.ParseFloat(strings.TrimSuffix(part, unit), 64)
		if err != nil || minutes == 0 {
			return part
		}
		return strconv.FormatFloat(n*minutes, 'f', -1, 64) + "m"
	}))
}

// ExtendDurations makes the duration flags of a set accept the units of ParseDuration.
func ExtendDurations(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		value := &f.Value
		if completed, ok := f.Value.(*completedValue); ok {
			value = &completed.Value
		}
		if f.Value.Type() == "duration" {
			*value = durationValue{*value}
		}
	})
}

type durationValue struct{ pflag.Value }

// Set implements pflag.Value.
func (v durationValue) Set(text string) error {
	d, err := ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}
