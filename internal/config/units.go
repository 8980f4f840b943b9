package config

import (
	"time"
)

// ParseSize reads a size as the configuration file has it, such as 512 or 10MB.
func ParseSize(text string) (int64, bool) {
	v, _ := (&Setting{Type: TypeBytes}).parseBytes(text)
	n, ok := v.(int64)
	return n, ok
}

// ParseDuration reads a duration as the configuration file has it, such as 1d12h. A number without a unit is in seconds.
func ParseDuration(text string) (time.Duration, bool) {
	v, _ := (&Setting{Type: TypeDuration, Unit: Seconds}).parseDuration(text)
	d, ok := v.(time.Duration)
	return d, ok
}
