package config

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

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
