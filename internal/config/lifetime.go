package config

import (
	"math"
	"time"
)

// lifetimeForm is the Form of settings that checkLifetime checks.
const lifetimeForm = "a number of seconds or a duration such as 30m or 7d, from 1 second to 136 years"

// checkLifetime requires a time that MQTT 5 can express as a message expiry interval.
func checkLifetime(v any) bool {
	d, _ := v.(time.Duration)
	return d == Never || d >= time.Second && d <= math.MaxUint32*time.Second
}
