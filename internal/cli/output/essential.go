package output

import (
	"slices"
	"strings"
)

// Columns are recognized by their names, which are the same in all commands, so a new table needs no list of its own.

// isEssential reports whether a narrow terminal has to keep the column.
func (c column) isEssential() bool { return !c.isEmpty() && (c.isIdentifier() || c.reportsTrouble()) }

// isIdentifier reports whether other commands take the column's values as arguments.
func (c column) isIdentifier() bool {
	return slices.Contains([]string{"id", "name", "client_id", "group"}, strings.ToLower(c.name))
}

func (c column) reportsTrouble() bool {
	var harmless []string
	switch strings.ToLower(c.name) {
	case "state", "status", "copy":
		harmless = []string{"ready", "running", "current", "waiting"}
	case "dead", "dead_letters", "dropped", "dropped_messages", "buffer dropped msgs", "refused", "retrying", "unconfirmed", "held", "spooled":
		harmless = []string{"0"}
	case "has expired":
		harmless = []string{"false"}
	case "error", "last error", "reason", "reasons", "missing subscriptions":
	default:
		return false
	}
	return slices.ContainsFunc(c.cells, func(cell string) bool { return cell != "" && !slices.Contains(harmless, cell) })
}
