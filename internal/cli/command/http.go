package command

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// overHTTP marks the commands and flags that the broker's HTTP API may use.
const overHTTP = "mqadmin_http"

// MarkHTTP makes a command available in the broker's HTTP API, with the given keys and flags, which it must already have.
// Its other flags are refused there, except for the columns of a list and the flags that many commands share.
//
// Such a command runs inside the broker, with its files and its place in the network. So mark a command or flag only if it
// does nothing but call the admin API, which checks the role and writes the audit log.
func MarkHTTP(cmd *cobra.Command, flags ...string) {
	mark(overHTTP, "true", []*cobra.Command{cmd})
	for _, name := range flags {
		kv.Annotate(cmd.Flags().Lookup(name), overHTTP, "true")
	}
}

// IsAllowedOverHTTP reports whether a command was marked by MarkHTTP.
func IsAllowedOverHTTP(cmd *cobra.Command) bool { return cmd.Annotations[overHTTP] != "" }

// IsFlagAllowedOverHTTP reports whether the HTTP API may use a flag of an allowed command.
func IsFlagAllowedOverHTTP(flag *pflag.Flag) bool {
	const shared = "all all-nodes dry-run format help limit must-change no-limit node order-by page-token timeout wide yes"
	return flag.Annotations[overHTTP] != nil || flag.NoOptDefVal == kv.Column || slices.Contains(strings.Fields(shared), flag.Name)
}
