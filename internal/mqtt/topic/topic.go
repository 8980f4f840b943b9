// Package topic validates and matches topic names and filters. Its indexes find, among millions of entries, all
// filters that match a name or all names that match a filter. Names and filters are untrusted input, so the cost of
// every function is linear in their length.
package topic

import (
	"errors"
	"strings"
)

// MaxLength is the longest topic name or filter in bytes [MQTT-4.7.3-3].
const MaxLength = 65535

// sharePrefix begins the filter of a shared subscription (MQTT 5.0 §4.8.2).
const sharePrefix = "$share/"

// Errors of ValidateName and ValidateFilter.
var (
	// ErrEmpty: names and filters have one character at least [MQTT-4.7.3-1].
	ErrEmpty = errors.New("topic is empty")
	// ErrTooLong: more than MaxLength bytes [MQTT-4.7.3-3].
	ErrTooLong = errors.New("topic is longer than 65535 bytes")
	// ErrLevels: more levels than the configured limit.
	ErrLevels = errors.New("topic has too many levels")
	// ErrWildcard: a name contains + or # [MQTT-3.3.2-2], [MQTT-4.7.1-1].
	ErrWildcard = errors.New("topic name contains a wildcard")
	// ErrHash: # must be the last level and fill it [MQTT-4.7.1-1].
	ErrHash = errors.New("the wildcard # must be alone in the last level of a topic filter")
	// ErrPlus: + must fill its level [MQTT-4.7.1-2].
	ErrPlus = errors.New("the wildcard + must be alone in its level of a topic filter")
	// ErrShare: $share/ must be followed by a group without + # and by a
	// filter [MQTT-4.8.2-1], [MQTT-4.8.2-2].
	ErrShare = errors.New("a shared subscription must have the form $share/group/filter")
)

// ValidateName checks a topic name, of at most maxLevels levels when that is
// not 0. UTF-8 and U+0000 are the wire decoder's to check.
func ValidateName(name string, maxLevels int) error {
	switch {
	case name == "":
		return ErrEmpty
	case len(name) > MaxLength:
		return ErrTooLong
	}
	levels := 1
	for i := range len(name) {
		switch name[i] {
		case '+', '#':
			return ErrWildcard
		case '/':
			levels++
		}
	}
	if maxLevels > 0 && levels > maxLevels {
		return ErrLevels
	}
	return nil
}

// ValidateFilter checks a topic filter, "$share/group/" in front included;
// that prefix does not count as levels.
func ValidateFilter(filter string, maxLevels int) error {
	switch {
	case filter == "":
		return ErrEmpty
	case len(filter) > MaxLength:
		return ErrTooLong
	}
	if strings.HasPrefix(filter, sharePrefix) {
		group, inner, ok := SplitShare(filter)
		if !ok || inner == "" || strings.ContainsAny(group, "+#") {
			return ErrShare
		}
		filter = inner
	}
	levels := 1
	for i := range len(filter) {
		switch filter[i] {
		case '/':
			levels++
		case '#':
			if i != len(filter)-1 || i > 0 && filter[i-1] != '/' {
				return ErrHash
			}
		case '+':
			if i > 0 && filter[i-1] != '/' || i < len(filter)-1 && filter[i+1] != '/' {
				return ErrPlus
			}
		}
	}
	if maxLevels > 0 && levels > maxLevels {
		return ErrLevels
	}
	return nil
}

// SplitShare takes a shared subscription's filter apart. shared is false, and
// inner the whole filter, for everything that does not read "$share/", a group
// of at least one character, "/". group is only the name: a shared group is its name and inner filter.
func SplitShare(filter string) (group, inner string, shared bool) {
	rest, ok := strings.CutPrefix(filter, sharePrefix)
	if !ok {
		return "", filter, false
	}
	group, inner, ok = strings.Cut(rest, "/")
	if !ok || group == "" {
		return "", filter, false
	}
	return group, inner, true
}

// IsShared reports whether a filter is that of a shared subscription.
func IsShared(filter string) bool {
	_, _, shared := SplitShare(filter)
	return shared
}

// HasWildcard reports whether a valid filter matches more than one name.
func HasWildcard(filter string) bool { return strings.ContainsAny(filter, "+#") }

// Match reports whether a valid filter, without its "$share/group/", matches
// a valid name. A filter that begins with a wildcard matches no name that
// begins with $ [MQTT-4.7.2-1].
func Match(filter, name string) bool {
	if name == "" || filter == "" || name[0] == '$' && (filter[0] == '+' || filter[0] == '#') {
		return false
	}
	return matchRest(filter, name, true)
}

// Covers reports whether a valid filter, without its "$share/group/", matches every name
// that another filter matches. A name is a filter that matches itself only.
func Covers(filter, other string) bool {
	if other != "" && other[0] == '$' && (filter[0] == '+' || filter[0] == '#') {
		return false
	}
	levels, of := strings.Split(filter, "/"), strings.Split(other, "/")
	for i, level := range of {
		switch {
		case i == len(levels):
			return false
		case levels[i] == "#":
			return true
		case level == "#", levels[i] != "+" && levels[i] != level:
			return false
		}
	}
	return len(levels) == len(of) || levels[len(of)] == "#"
}

// matchRest is Match behind the first level. more: the name has another level, which may be empty.
func matchRest(filter, name string, more bool) bool {
	for fmore := true; fmore; {
		var f, n string
		f, filter, fmore = strings.Cut(filter, "/")
		if f == "#" { // "a/#" matches its parent level "a" too [MQTT-4.7.1-2]
			return true
		}
		if !more {
			return false
		}
		n, name, more = strings.Cut(name, "/")
		if f != "+" && f != n {
			return false
		}
	}
	return !more
}

// queuePrefix begins a shared subscription without a group name, as in emqttd and EMQX.
const queuePrefix = "$queue/"

// HasQueuePrefix reports whether a filter begins with "$queue/".
func HasQueuePrefix(filter string) bool { return strings.HasPrefix(filter, queuePrefix) }

// ExpandQueue turns "$queue/FILTER" into "$share/$queue/FILTER". Filters are expanded where they enter the broker, so
// that stored data has only the standard form. Any other filter is returned unchanged, and so is one
// whose expansion would be too long or lack the inner filter.
func ExpandQueue(filter string) string {
	if !HasQueuePrefix(filter) || filter == queuePrefix || len(sharePrefix)+len(filter) > MaxLength {
		return filter
	}
	return sharePrefix + filter
}

// bridgeStatePrefix is the prefix of topics on which mosquitto's bridges publish whether they are connected.
const bridgeStatePrefix = "$SYS/broker/connection/"

// ReservedText is the cause of refusing a topic for which IsReserved is true.
const ReservedText = "the topics below $SYS, $share, $queue, $delayed, $job, $import and $mqadmin are reserved for the broker"

// IsReserved reports whether clients cannot publish to a topic, because the broker uses it. Any other topic that begins with "$" is an
// ordinary one, such as those of AWS IoT and Azure IoT Hub.
func IsReserved(name string) bool {
	if !strings.HasPrefix(name, "$") {
		return false
	}
	switch first, _, _ := strings.Cut(name, "/"); first {
	case "$SYS":
		return !strings.HasPrefix(name, bridgeStatePrefix)
	case "$share", "$queue", "$delayed", "$job", "$import", "$mqadmin":
		return true
	}
	return false
}

// Overlaps reports whether some name matches two valid filters.
func Overlaps(a, b string) bool {
	if isWildcardLevel(a[:1]) && b[0] == '$' || isWildcardLevel(b[:1]) && a[0] == '$' {
		return false
	}
	for {
		levelA, restA, hasMoreA := strings.Cut(a, "/")
		levelB, restB, hasMoreB := strings.Cut(b, "/")
		switch {
		case levelA == "#" || levelB == "#":
			return true
		case levelA != levelB && levelA != "+" && levelB != "+":
			return false
		case !hasMoreA || !hasMoreB: // "a/#" also matches "a"
			return hasMoreA == hasMoreB || restA == "#" || restB == "#"
		}
		a, b = restA, restB
	}
}

func isWildcardLevel(level string) bool { return level == "+" || level == "#" }
