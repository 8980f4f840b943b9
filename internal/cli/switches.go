package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// markSwitches allows the common flags without a value before the name of a command, as in "mqadmin --dry-run user add". cobra
// would take the next word for their value, unless they are written as --dry-run=true.
func markSwitches(root *cobra.Command, words []string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		if word == "--" {
			break
		}
		if !slices.Contains([]string{"--dry-run", "--must-change", "--all-nodes", "--wide"}, word) {
			continue
		}
		before, _, _ := root.Find(words[:i])
		if command.IsGroup(before) && !lacksValue(root, words[:i]) {
			words[i] += "=true"
		}
	}
	return words
}

// lacksValue reports whether the last word is a flag that needs a value, as after an unset shell variable.
func lacksValue(root *cobra.Command, words []string) bool {
	if len(words) == 0 {
		return false
	}
	last := words[len(words)-1]
	if !strings.HasPrefix(last, "-") || strings.Contains(last, "=") {
		return false
	}
	name := strings.TrimLeft(last, "-")
	flag := root.PersistentFlags().Lookup(name)
	if len(name) == 1 {
		flag = root.PersistentFlags().ShorthandLookup(name)
	}
	return flag == nil || flag.NoOptDefVal == ""
}
