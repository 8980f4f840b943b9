package kv

import (
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// completedValue is a flag's value with the function that completes it.
type completedValue struct {
	pflag.Value
	complete cobra.CompletionFunc
}

// CompleteFlag gives a flag the function that completes its values, unless it has one.
// cobra keeps such functions for as long as the process runs, so it gets them from
// RegisterCompletions only: a broker builds a tree of commands for each HTTP request.
func CompleteFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	f := cmd.Flag(name)
	if _, ok := f.Value.(*completedValue); !ok {
		f.Value = &completedValue{f.Value, complete}
	}
}

// RegisterCompletions makes cobra complete the flags of cmd and of all commands below it.
func RegisterCompletions(cmd *cobra.Command) {
	register := func(f *pflag.Flag) {
		if v, ok := f.Value.(*completedValue); ok {
			f.Value = v.Value
			_ = cmd.RegisterFlagCompletionFunc(f.Name, v.complete) // fails for unknown flags and for a second function
		}
	}
	cmd.Flags().VisitAll(register)
	cmd.PersistentFlags().VisitAll(register)
	for _, c := range cmd.Commands() {
		RegisterCompletions(c)
	}
}

// Candidates returns the words that completion may offer: those that every shell leaves unchanged.
// Client ids and topics come from strangers, bash inserts a candidate without quotes, and the next
// TAB evaluates the line. Every completion function must use it. A word may have a description
// behind a tab.
func Candidates(all []string) []string {
	var out []string
	for _, c := range all {
		word, description, _ := strings.Cut(c, "\t")
		if !isPlainWord(word) {
			continue
		}
		if strings.IndexFunc(description, unicode.IsControl) >= 0 {
			c = word
		}
		out = append(out, c)
	}
	return out
}

// isPlainWord reports whether bash, zsh, fish and PowerShell take s for itself
// wherever it stands. A leading sign can mean an option, a variable or a program's
// path, and zsh looks for such a path behind the first "=" as well.
func isPlainWord(s string) bool {
	for i, r := range s {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_/.", r) && (i == 0 || !strings.ContainsRune("-:@+=", r)) {
			return false
		}
	}
	return s != "" && !strings.Contains(s, "==")
}
