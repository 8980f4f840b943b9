package config

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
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

// maxMonths is the largest number of minutes in a lifetime that its author may have meant as months.
const maxMonths = 12

// DescribeAmbiguity returns a warning if a value has the unit m where it is easily misread, or a mistyped topic filter, and otherwise "". As in VerneMQ,
// m is four weeks in the settings of TypePeriod. It is a minute everywhere else, also in the lifetimes next to them.
func DescribeAmbiguity(key, value string) string {
	s, isKnown := Lookup(key)
	if isKnown && (s.Form == fixedPatterns || s.Form == topicPatterns) {
		for _, filter := range textfile.SplitList(value) {
			if text := human.DescribeFilterMistake(filter); text != "" {
				return key + ": " + text
			}
		}
	}
	n, unit, rest, ok := splitAmount(value)
	switch {
	case !isKnown || !ok || unit != "m" || rest != "" || n == 0:
		return ""
	case s.Type == TypePeriod:
		return fmt.Sprintf("%s = %s means %d weeks, because m stands for months in this setting; write %[3]dw for that, or %ds for minutes",
			key, value, 4*n, 60*n)
	case s.Form == lifetimeForm && n <= maxMonths:
		return fmt.Sprintf("%s = %s means %d seconds, because m stands for minutes in this setting, unlike in persistent_client_expiration; "+
			"write %[3]ds for that, or %dw for months", key, value, 60*n, 4*n)
	}
	return ""
}
