package kv

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// This file has the rules that make the spellings of an argument equal. Commands declare one spelling each.

// Annotations of commands.
const (
	// nameFlag is the flag that the first bare word sets.
	nameFlag = "mqadmin_name_flag"
	// filterKeys lists the keys that the command parses itself.
	filterKeys = "mqadmin_filter_keys"
	// verbatim marks a command whose arguments are never keys.
	verbatim = "mqadmin_verbatim"
	// implyingKey is the key that makes the name of a command optional.
	implyingKey = "mqadmin_implying_key"
)

// BindName makes the first bare word the value of a flag. For a key, use Arg.Bare instead.
func BindName(cmd *cobra.Command, flag string) {
	annotateCommand(cmd, nameFlag, flag)
	if verb, rest, _ := strings.Cut(cmd.Use, " "); !strings.Contains(strings.ToLower(rest), flag) {
		cmd.Use = strings.TrimSpace(verb + " [<" + flag + ">] " + rest)
	}
}

// BindFilters declares the fields that a command takes as field=value and parses itself, even if it has a flag of that name.
func BindFilters(cmd *cobra.Command, fields []string) {
	annotateCommand(cmd, filterKeys, strings.Join(fields, " "))
}

// KeepWords passes the arguments to a command as they are. It is for file names, which may contain "=".
func KeepWords(cmd *cobra.Command) { annotateCommand(cmd, verbatim, "true") }

// ImplyByKey lets a line omit the name of cmd if it has the key, as in "trace topic=a" for "trace topic topic=a".
func ImplyByKey(cmd *cobra.Command, key string) { annotateCommand(cmd, implyingKey, key) }

// addImpliedCommand returns args with the name of the command that one of their keys implies.
func addImpliedCommand(root *cobra.Command, args []string) []string {
	parent, rest, err := root.Find(args)
	if err != nil {
		return args
	}
	for _, word := range rest {
		if cmd := FindImplied(parent, word); cmd != nil {
			at := slices.IndexFunc(args, func(word string) bool { return word == parent.Name() || parent.HasAlias(word) })
			return slices.Insert(slices.Clone(args), at+1, cmd.Name())
		}
	}
	return args
}

// FindImplied returns the command below parent that the argument key=value implies, or nil.
func FindImplied(parent *cobra.Command, word string) *cobra.Command {
	key, _, hasValue := strings.Cut(word, "=")
	for _, cmd := range parent.Commands() {
		if implying := cmd.Annotations[implyingKey]; hasValue && implying != "" && slices.Contains(listSpellings(cmd, key), implying) {
			return cmd
		}
	}
	return nil
}

func annotateCommand(cmd *cobra.Command, key, value string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[key] = value
}

// Shorthand returns the letter that a key or column has in every command, or "".
func Shorthand(key string) string { return map[string]string{"node": "n", "topic": "t"}[key] }

// listSpellings returns the names that a key or flag of cmd may stand for, the closest first.
func listSpellings(cmd *cobra.Command, name string) []string {
	names := []string{name, strings.ReplaceAll(name, "-", "_"), strings.ReplaceAll(name, "_", "-")}
	for _, same := range [][]string{{"user", "username"}, {"for", "expires"}} {
		if slices.Contains(same, name) {
			names = append(names, same...)
		}
	}
	if cmd.HasParent() && slices.Contains(names, cmd.Parent().Name()) { // user delete user=ann
		names = append(names, "name")
	}
	return names
}

// Lookup returns the key or flag of cmd that name is a spelling of, or nil.
func Lookup(cmd *cobra.Command, name string) *pflag.Flag {
	for _, n := range listSpellings(cmd, name) {
		if f := cmp.Or(cmd.Flags().Lookup(n), cmd.InheritedFlags().Lookup(n)); f != nil {
			return f
		}
	}
	return nil
}

// lookupKey is Lookup without the program's flags. A guessed address= must not send the caller's credentials to that host.
func lookupKey(cmd *cobra.Command, key string) *pflag.Flag {
	if f := Lookup(cmd, key); f != nil && cmd.Root().PersistentFlags().Lookup(f.Name) != f {
		return f
	}
	return nil
}

// lookupFilter returns the field of BindFilters that key is a spelling of, or "".
func lookupFilter(cmd *cobra.Command, key string) string {
	fields := strings.Fields(cmd.Annotations[filterKeys])
	for _, name := range listSpellings(cmd, key) {
		if slices.Contains(fields, name) {
			return name
		}
	}
	return ""
}

// respellArgument returns an argument that is not a flag in the spelling that cmd has declared.
func respellArgument(cmd *cobra.Command, word string) string {
	key, value, hasValue := strings.Cut(word, "=")
	flag, field, name := lookupKey(cmd, key), lookupFilter(cmd, key), cmd.Annotations[nameFlag]
	switch {
	case cmd.Annotations[verbatim] != "":
	case !hasValue:
		if name != "" && word != "" && (name != "node" || strings.Contains(word, "@")) { // "node stop now" names no node
			return "--" + name + "=" + word
		}
	case field != "" && (flag == nil || flag.Name != key):
		return field + "=" + value
	case field != "" || flag == nil:
	case flag.Annotations[KeyFlag] != nil || flag.NoOptDefVal == Column:
		return flag.Name + "=" + value
	case value != "": // an empty key is refused, even if the flag may be empty
		return "--" + flag.Name + "=" + value
	}
	return word
}

// ExplainFlagAsKey returns the error for a key=value that names a flag but cannot set it. It returns nil if there is no such flag.
func ExplainFlagAsKey(cmd *cobra.Command, word string) error {
	key, value, ok := strings.Cut(word, "=")
	switch {
	case !ok || Lookup(cmd, key) == nil:
		return nil
	case value == "":
		return &Error{Message: key + " has an empty value"}
	}
	return &Error{Message: fmt.Sprintf("unknown key %q", key), Hint: key + " is a flag: --" + key}
}
