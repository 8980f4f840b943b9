package topic

import "strings"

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
