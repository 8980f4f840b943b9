package kv

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/base/spelling"
)

// Normalize rewrites a command line before cobra parses it: "--user foo" of an
// optional-value flag becomes "--user=foo", and "-" and "_" in flag names are
// one letter. Completion requests are left alone.
func Normalize(root *cobra.Command, args []string) []string {
	if len(args) > 0 && strings.HasPrefix(args[0], "__complete") {
		return args
	}
	cmd, _, err := root.Find(args)
	if err != nil || cmd == nil {
		cmd = root
	}
	out := make([]string, 0, len(args))
	for i := 0; i < len(args); i++ {
		tok := args[i]
		if tok == "--" {
			return append(out, args[i:]...)
		}
		f, name, hasValue := flagOf(cmd, tok)
		if f == nil {
			out = append(out, tok)
			continue
		}
		if strings.HasPrefix(tok, "--") && name != f.Name {
			tok = "--" + f.Name + strings.TrimPrefix(tok, "--"+name)
		}
		next := i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") && !isFilter(cmd, args[i+1])
		switch {
		case !hasValue && next && IsOptional(f):
			i++
			tok = "--" + f.Name + "=" + args[i]
		case !hasValue && f.NoOptDefVal == "" && i+1 < len(args):
			i++
			out = append(out, tok)
			tok = args[i] // the flag's value in any form
		}
		out = append(out, tok)
	}
	return out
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

// isFilter reports whether a word such as field=value compares a field whose flag has an optional
// value. It is an argument of its own, also behind such a flag.
func isFilter(cmd *cobra.Command, word string) bool {
	at := strings.IndexAny(word, "=!<>")
	if at <= 0 {
		return false
	}
	f := lookup(cmd, word[:at])
	return f != nil && f.NoOptDefVal == Column
}

// flagOf finds the flag that a token names. A group of short flags such as -kc
// names none here, and one with its value attached (-i5) has a value.
func flagOf(cmd *cobra.Command, tok string) (f *pflag.Flag, name string, hasValue bool) {
	if long, ok := strings.CutPrefix(tok, "--"); ok {
		name, _, hasValue = strings.Cut(long, "=")
		return lookup(cmd, name), name, hasValue
	}
	if len(tok) < 2 || tok[0] != '-' {
		return nil, "", false
	}
	name = tok[1:2]
	f = cmd.Flags().ShorthandLookup(name)
	if f == nil {
		f = cmd.InheritedFlags().ShorthandLookup(name)
	}
	return f, name, len(tok) > 2
}

func lookup(cmd *cobra.Command, name string) *pflag.Flag {
	for _, n := range []string{name, strings.ReplaceAll(name, "-", "_"), strings.ReplaceAll(name, "_", "-")} {
		if f := cmd.Flags().Lookup(n); f != nil {
			return f
		}
		if f := cmd.InheritedFlags().Lookup(n); f != nil {
			return f
		}
	}
	return nil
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
	d := spelling.Distance(strings.ToLower(word), strings.ToLower(meant))
	if len(word) >= 3 && strings.HasPrefix(meant, word) {
		d = min(d, 1)
	}
	return d, d <= len(word)/3+1 // one error in three letters, plus one
}
