package command

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// CheckFlags refuses the slips that pflag accepts silently: a flag that is repeated with another value, and a flag whose value
// is an unset shell variable. words are the normalized arguments of cmd. It leaves all other mistakes to cobra.
func CheckFlags(cmd *cobra.Command, words []string) (mistake error) {
	if IsGroup(cmd) {
		return nil
	}
	all := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	all.SetOutput(io.Discard)
	all.AddFlagSet(cmd.Flags())
	all.AddFlagSet(cmd.InheritedFlags())
	seen := map[string]string{}
	_ = all.ParseAll(words, func(flag *pflag.Flag, value string) error { // sets no value
		previous, isRepeated := seen[flag.Name]
		seen[flag.Name] = value
		switch other, isLikeFlag := strings.CutPrefix(value, "--"); {
		case isLikeFlag && all.Lookup(other) != nil && hasTarget(cmd) && slices.Contains(words, value):
			mistake = Usage("--%s needs a value, but is followed by %s", flag.Name, value)
		case flag.Annotations[kv.KeyFlag] != nil: // a key refuses empty and repeated values itself
		case value == "" && hasTarget(cmd) && isSelector(cmd, flag):
			mistake = Usage("--%s has an empty value", flag.Name)
		case isRepeated && value != previous && !isRepeatable(cmd, flag):
			mistake = Usage("--%s is given twice, with different values", flag.Name)
		}
		return mistake
	})
	return mistake
}

// hasTarget reports whether a command changes something, or decides whether a node may be changed.
func hasTarget(cmd *cobra.Command) bool {
	return cmd.Annotations[changing] != "" || cmd.Annotations[oneNode] != ""
}

// isSelector reports whether a flag chooses the things that a command acts on. --mountpoint is not listed, because the empty
// string is the name of the default mountpoint.
func isSelector(cmd *cobra.Command, flag *pflag.Flag) bool {
	if isGlobal(cmd, flag) {
		return slices.Contains([]string{"socket", "address", "context"}, flag.Name)
	}
	return slices.Contains([]string{"node", "key", "name", "topic", "file", "only", "clients", "offline-for", "filter-client-ids"}, flag.Name)
}

// isRepeatable reports whether the values of a flag are combined, or whether a later one may override that of a shell alias.
func isRepeatable(cmd *cobra.Command, flag *pflag.Flag) bool {
	_, isList := flag.Value.(pflag.SliceValue)
	return isList || flag.NoOptDefVal == kv.Column || slices.Contains([]string{"format", "color", "timeout", "limit"}, flag.Name) ||
		isGlobal(cmd, flag) && !hasTarget(cmd)
}

func isGlobal(cmd *cobra.Command, flag *pflag.Flag) bool {
	return cmd.Root().PersistentFlags().Lookup(flag.Name) == flag
}
