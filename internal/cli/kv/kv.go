// Package kv adds vmq-admin's argument syntax to cobra. A key=value argument is another way to write a flag, and a
// column is a flag with an optional value. An unknown argument is an error that suggests a correction.
package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Arg is one key of a command: key=value, --key value and --key=value set it.
type Arg struct {
	Key      string
	Usage    string
	Value    *string
	Required bool
	// Bare makes the key optional: an argument without "=" is its value (cluster join NODE). Several bare keys take such
	// arguments in order. If a command has no bare key, its first required key is one.
	Bare bool
	// Enum lists the valid values, which are also completed. If it is nil, any value is valid.
	Enum []string
	// Complete returns candidates for the value; Search those that begin with the typed text, if
	// there are too many. Both are optional.
	Complete func(ctx context.Context) []string
	Search   func(ctx context.Context, typed string) []string
}

// Annotations that this package puts on commands and flags.
const (
	// KeyFlag marks a flag that Bind made for a key.
	KeyFlag = "mqadmin_key"
	// optionalValue marks a flag with an optional value.
	optionalValue = "mqadmin_optional"
)

// Column is the value of an optional-value flag that was given without one.
const Column = "\x00column"

// Error is an invalid command line. Hint may be empty.
type Error struct{ Message, Hint string }

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// once is a string that may be set a single time, in whichever spelling.
type once struct {
	key   string
	value *string
	enum  []string
	set   bool
}

func (o *once) String() string {
	if o.value == nil {
		return ""
	}
	return *o.value
}
func (o *once) Type() string { return "value" }
func (o *once) Set(s string) error {
	if o.set {
		return fmt.Errorf("%s is given twice", o.key)
	}
	if s == "" {
		return fmt.Errorf("%s has an empty value", o.key)
	}
	if o.enum != nil && !slices.Contains(o.enum, s) {
		return fmt.Errorf("%s=%s: valid values are {%s}", o.key, s, strings.Join(o.enum, "|"))
	}
	o.set, *o.value = true, s
	return nil
}

// Bind adds keys to cmd: a flag for each, the parsing of key=value arguments, the usage line and completion.
func Bind(cmd *cobra.Command, args ...Arg) {
	if i := slices.IndexFunc(args, func(a Arg) bool { return a.Required }); i >= 0 && bareAt(args, nil) == "" {
		args[i].Bare = true
	}
	for i := range args {
		a := &args[i]
		if a.Enum != nil {
			a.Usage += " {" + strings.Join(a.Enum, "|") + "}"
			a.Complete = func(context.Context) []string { return a.Enum }
		}
		f := cmd.Flags().VarPF(&once{key: a.Key, value: a.Value, enum: a.Enum}, a.Key, Shorthand(a.Key), a.Usage)
		if a.completes() {
			CompleteFlag(cmd, a.Key, flagCompleter(*a))
		}
		f.Annotations = map[string][]string{KeyFlag: {"true"}}
	}
	cmd.DisableFlagsInUseLine = true
	cmd.Use += formatUsage(args) + " [flags]"
	cmd.Args = func(cmd *cobra.Command, words []string) error { return set(cmd, args, words) }
	cmd.ValidArgsFunction = completer(args)
}

// formatUsage names the required keys, and the words that need no key. The help lists the other keys below.
func formatUsage(args []Arg) string {
	var named, others string
	for _, a := range args {
		value := "<" + strings.ReplaceAll(a.Key, "-", " ") + ">"
		switch {
		case a.Required && a.Bare:
			named += " [" + a.Key + "=]" + value
		case a.Required:
			named += " " + a.Key + "=" + value
		case a.Bare:
			named += " [" + value + "]"
		default:
			others = " [key=value]..."
		}
	}
	return named + others
}

func set(cmd *cobra.Command, args []Arg, words []string) error {
	for i, w := range words {
		key, value, ok := strings.Cut(w, "=")
		if !ok && i > 0 && known(args, words[i-1]) && cmd.Flags().Changed(bare(cmd, args)) {
			return &Error{Message: fmt.Sprintf("= is missing after %s: write %[1]s=%s", words[i-1], w)}
		}
		if !ok {
			key, value = bare(cmd, args), w
			if key == "" {
				return unexpected(args, w)
			}
			// "api-key create viewer" must not create an admin's key with the name viewer.
			if i := slices.IndexFunc(args, func(a Arg) bool { return slices.Contains(a.Enum, w) }); i >= 0 && args[i].Key != key {
				return &Error{Message: fmt.Sprintf("%q is ambiguous: write %s=%[1]s or %[3]s=%[1]s", w, args[i].Key, key)}
			}
		}
		if !known(args, key) {
			return cmp.Or(ExplainFlagAsKey(cmd, w), unknownKey(args, key))
		}
		if err := cmd.Flags().Set(key, value); err != nil {
			cause := errors.Unwrap(err) // pflag wraps the error of once.Set
			if cause == nil {
				cause = err
			}
			return &Error{Message: cause.Error()}
		}
	}
	for _, a := range args {
		if a.Required && !cmd.Flags().Changed(a.Key) {
			return &Error{Message: a.Key + " is missing"}
		}
	}
	return nil
}

// bare returns the key of the next word without "=": the first that has none
// yet, or when all have, the last, so that the word is refused as its second.
func bare(cmd *cobra.Command, args []Arg) (key string) {
	for _, a := range args {
		if !a.Bare {
			continue
		}
		if key = a.Key; !cmd.Flags().Changed(key) {
			return key
		}
	}
	return key
}

func known(args []Arg, key string) bool {
	for _, a := range args {
		if a.Key == key {
			return true
		}
	}
	return false
}

func keys(args []Arg) []string {
	out := make([]string, len(args))
	for i, a := range args {
		out[i] = a.Key
	}
	return out
}

func unexpected(args []Arg, word string) error {
	e := &Error{Message: fmt.Sprintf("unexpected argument %q", word)}
	if len(args) == 0 {
		return e
	}
	e.Hint = "valid keys are " + strings.Join(keys(args), "=, ") + "="
	return e
}

func unknownKey(args []Arg, key string) error {
	e := &Error{Message: fmt.Sprintf("unknown key %q", key)}
	dashed := strings.ReplaceAll(key, "_", "-")
	switch s := Suggest(dashed, keys(args)); {
	case s != "":
		e.Message += fmt.Sprintf(" (did you mean %q?)", s)
	case len(args) > 0:
		e.Hint = "valid keys are " + strings.Join(keys(args), "=, ") + "="
	}
	return e
}

// NoWords is the Args function of a command without arguments.
func NoWords(cmd *cobra.Command, words []string) error {
	if len(words) == 0 {
		return nil
	}
	return cmp.Or(ExplainFlagAsKey(cmd, words[0]), unexpected(nil, words[0]))
}

// flagCompleter completes --key VALUE.
func flagCompleter(a Arg) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return Candidates(a.candidates(cmd.Context(), typed)), cobra.ShellCompDirectiveNoFileComp
	}
}

func completer(args []Arg) cobra.CompletionFunc {
	return func(cmd *cobra.Command, words []string, typed string) ([]string, cobra.ShellCompDirective) {
		key, value, hasValue := strings.Cut(typed, "=")
		next := bareAt(args, words)
		var out []string
		for _, a := range args {
			switch {
			case hasValue && a.Key == key && a.completes():
				for _, v := range a.candidates(cmd.Context(), value) {
					out = append(out, key+"="+v)
				}
			case hasValue:
			case a.Bare && a.Key == next && a.completes():
				values := a.candidates(cmd.Context(), typed)
				if typed != "" && strings.HasPrefix(a.Key, typed) && !slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, typed) }) {
					values = []string{a.Key + "=\t" + a.Usage}
				}
				out = append(out, values...)
			case !cmd.Flags().Changed(a.Key) && (!a.Bare || !a.completes()):
				out = append(out, a.Key+"=\t"+a.Usage)
			}
		}
		d := cobra.ShellCompDirectiveNoFileComp
		if len(out) > 0 && strings.Contains(out[0], "=\t") {
			d |= cobra.ShellCompDirectiveNoSpace
		}
		return Candidates(out), d
	}
}

func (a Arg) completes() bool { return a.Complete != nil || a.Search != nil }

func (a Arg) candidates(ctx context.Context, typed string) []string {
	if a.Search != nil {
		return a.Search(ctx, typed)
	}
	return a.Complete(ctx)
}

// bareAt returns the key for a word without "=" that follows words.
func bareAt(args []Arg, words []string) string {
	n := 0
	for _, w := range words {
		if !strings.Contains(w, "=") {
			n++
		}
	}
	for _, a := range args {
		if a.Bare {
			if n == 0 {
				return a.Key
			}
			n--
		}
	}
	return ""
}

// Optional makes the value of a flag optional. The value may also be the next argument. Without one, the flag is set to
// none.
func Optional(f *pflag.Flag, none string) {
	f.NoOptDefVal = none
	Annotate(f, optionalValue, "true")
}

// Annotate adds values to an annotation of a flag.
func Annotate(f *pflag.Flag, key string, values ...string) {
	if f.Annotations == nil {
		f.Annotations = map[string][]string{}
	}
	f.Annotations[key] = append(f.Annotations[key], values...)
}

// IsOptional reports whether f was marked by Optional.
func IsOptional(f *pflag.Flag) bool { return f.Annotations[optionalValue] != nil }
