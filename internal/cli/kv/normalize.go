package kv

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/base/human"
)

// Normalize rewrites a command line into the spellings that its command has declared, before cobra parses it. It also joins an
// optional value to its flag: "--user foo" becomes "--user=foo". Completion requests are left alone.
func Normalize(root *cobra.Command, args []string) []string {
	if len(args) > 0 && strings.HasPrefix(args[0], "__complete") {
		return args
	}
	args = addImpliedCommand(root, args)
	cmd, _, err := root.Find(args)
	if err != nil || cmd == nil {
		cmd = root
	}
	out := make([]string, 0, len(args))
	path := strings.Count(cmd.CommandPath(), " ") // the words of the command's name that are still to come
	for len(args) > 0 {
		words, used := args[:1], 1
		switch word := args[0]; {
		case word == "--":
			return append(out, args...)
		case len(word) > 1 && word[0] == '-':
			words, used = respellFlag(cmd, args)
		case path > 0:
			path--
		default:
			words = []string{respellArgument(cmd, word)}
		}
		out, args = append(out, words...), args[used:]
	}
	return out
}

// respellFlag returns the flag at the start of args with its value, and the number of arguments that these replace.
func respellFlag(cmd *cobra.Command, args []string) (words []string, used int) {
	tok := args[0]
	f, name, hasValue := flagOf(cmd, tok)
	value, isLong := strings.CutPrefix(tok, "--"+name)
	hasNext := !hasValue && len(args) > 1
	isValueNext := hasNext && !strings.HasPrefix(args[1], "-") && !isArgument(cmd, args[1])
	if f != nil && isLong {
		tok = "--" + f.Name + value
	}
	switch field := lookupFilter(cmd, name); {
	case f == nil && field != "" && hasValue:
		return []string{field + value}, 1
	case f == nil && field != "" && isValueNext:
		return []string{field + "=" + args[1]}, 2
	case f == nil:
	case isValueNext && IsOptional(f) && len(tok) == 2:
		return []string{"--" + f.Name + "=" + args[1]}, 2
	case isValueNext && IsOptional(f):
		return []string{tok + "=" + args[1]}, 2
	case hasNext && f.NoOptDefVal == "":
		return []string{tok, args[1]}, 2
	}
	return []string{tok}, 1
}

// FillEmptyFlags rewrites "--flag=" to the flag without a value, if it needs none. HTTP libraries write
// parameters without a value in this way, and VerneMQ reads them so.
func FillEmptyFlags(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	if err != nil {
		return args
	}
	out := slices.Clone(args)
	for i, word := range out {
		if f, name, _ := flagOf(cmd, word); f != nil && f.NoOptDefVal != "" && strings.TrimLeft(word, "-") == name+"=" {
			out[i] = "--" + f.Name + "=" + f.NoOptDefVal
		}
	}
	return out
}

// isArgument reports whether a word such as field=value is an argument of its own, also behind a flag with an optional value.
func isArgument(cmd *cobra.Command, word string) bool {
	at := strings.IndexAny(word, "=!<>")
	if at <= 0 {
		return false
	}
	return lookupKey(cmd, word[:at]) != nil || lookupFilter(cmd, word[:at]) != ""
}

// flagOf finds the flag that a token names. In a group of short flags such as -km, that is the first one that takes a value.
func flagOf(cmd *cobra.Command, tok string) (f *pflag.Flag, name string, hasValue bool) {
	if long, ok := strings.CutPrefix(tok, "--"); ok {
		name, _, hasValue = strings.Cut(long, "=")
		return Lookup(cmd, name), name, hasValue
	}
	if len(tok) < 2 || tok[0] != '-' {
		return nil, "", false
	}
	name = tok[1:2]
	f = cmd.Flags().ShorthandLookup(name)
	if f == nil {
		f = cmd.InheritedFlags().ShorthandLookup(name)
	}
	if f != nil && f.NoOptDefVal != "" && len(tok) > 2 && tok[2] != '=' && tok[2] != '-' {
		return flagOf(cmd, "-"+tok[2:])
	}
	return f, name, len(tok) > 2
}

// Suggest returns the candidate that word is most likely a misspelling of, or
// "".
func Suggest(word string, candidates []string) string {
	best, least := "", 0
	for _, c := range candidates {
		if d, ok := Misspelt(word, c); ok && (best == "" || d < least) {
			best, least = c, d
		}
	}
	return best
}

// Misspelt returns the number of mistakes between word and meant. ok: they are few enough for a
// typing error.
func Misspelt(word, meant string) (mistakes int, ok bool) {
	d := human.EditDistance(strings.ToLower(word), strings.ToLower(meant))
	if len(word) >= 3 && strings.HasPrefix(meant, word) {
		d = min(d, 1)
	}
	return d, d <= len(word)/3+1 // one error in three letters, plus one
}
