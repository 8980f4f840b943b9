package cli

import (
	"net"
	"slices"
	"strconv"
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

// takeConnectionFlags handles commands with a key address= or key=, whose flag hides the program's --address
// or --key. It sets the flags that are meant for the connection, and returns the other words.
//
// Such a flag is the program's if it precedes the command's name, or if the command's key is given as
// key=value. Otherwise --address is the program's if it has a port, and --key if there is a --cert for it.
func takeConnectionFlags(f *command.Factory, root *cobra.Command, words []string) []string {
	cmd, _, err := root.Find(words)
	if err != nil || !command.AsksBroker(cmd) {
		return words
	}
	if cmd.LocalNonPersistentFlags().Lookup("address") != nil {
		words = takeFlag(cmd, words, "address", &f.Address, hasPort)
	}
	if cmd.LocalNonPersistentFlags().Lookup("key") != nil {
		hasCert := slices.ContainsFunc(words, func(w string) bool { return w == "--cert" || strings.HasPrefix(w, "--cert=") })
		words = takeFlag(cmd, words, "key", &f.Key, func(string) bool { return hasCert })
	}
	return words
}

// takeFlag moves the value of the first --name that is the program's from words to target.
func takeFlag(cmd *cobra.Command, words []string, name string, target *string, fits func(value string) bool) []string {
	hasKey := slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(w, name+"=") })
	commandAt := slices.IndexFunc(words, func(w string) bool { return w == cmd.Name() || cmd.HasAlias(w) })
	for i, w := range words {
		value, isFlag := strings.CutPrefix(w, "--"+name+"=")
		end := i + 1
		if w == "--"+name && end < len(words) {
			value, isFlag, end = words[end], true, end+1
		}
		switch {
		case w == "--", isFlag && name == "address" && value == "": // the command's key refuses the empty address
			return words
		case isFlag && (i < commandAt || hasKey || fits(value)):
			*target = value
			return slices.Concat(words[:i], words[end:])
		}
	}
	return words
}

func hasPort(address string) bool {
	first, _, _ := strings.Cut(address, ",")
	_, port, err := net.SplitHostPort(first)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	return err == nil
}
