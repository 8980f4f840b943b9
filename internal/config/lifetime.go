package config

import (
	"errors"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/human"
)

// lifetimeForm is the Form of settings that checkLifetime checks.
const lifetimeForm = "a duration such as 30m or 7d, from 1 second to 136 years"

// checkLifetime requires a time that MQTT 5 can express as a message expiry interval.
func checkLifetime(v any) bool {
	d, _ := v.(time.Duration)
	return d == Never || d >= time.Second && d <= math.MaxUint32*time.Second
}

// checkUnit refuses a bare number for a lifetime, because a wrong guess of its unit would delete messages or sessions.
func (e *entry) checkUnit() error {
	if _, err := human.ParseDuration(e.value); e.set.Form == lifetimeForm && errors.Is(err, human.ErrNoUnit) {
		return err
	}
	return nil
}
