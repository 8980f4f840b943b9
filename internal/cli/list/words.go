package list

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// filterWords takes words for filters: client-id=X is --client_id=X.
func (o *Options) filterWords(cmd *cobra.Command, words []string) error {
	name, words, err := o.cutName(words)
	if err != nil {
		return err
	}
	if name != "" {
		words = append(words, o.nameField()+"=="+name)
	}
	for _, w := range words {
		name, value, err := o.splitFilter(cmd, w)
		if err != nil {
			return err
		}
		if err := cmd.Flags().Set(name, value); err != nil {
			return &kv.Error{Message: err.Error()}
		}
	}
	return nil
}

// cutName separates the first bare word from the filters.
func (o *Options) cutName(words []string) (name string, filters []string, err error) {
	i := slices.IndexFunc(words, func(w string) bool { return !strings.ContainsAny(w, "=!<>") })
	if i < 0 {
		return "", words, nil
	}
	switch name = words[i]; {
	case name == "":
		return "", nil, &kv.Error{Message: o.nameField() + " has an empty value"}
	case o.has(strings.ReplaceAll(name, "-", "_")):
		return "", nil, &kv.Error{Message: fmt.Sprintf("%q is a field, but has no value", name), Hint: "write " + name + "=VALUE, or " + o.nameField() + "=" + name}
	}
	return name, slices.Concat(words[:i], words[i+1:]), nil
}

// splitFilter returns the field of a filter, and its value with the operator.
func (o *Options) splitFilter(cmd *cobra.Command, word string) (name, value string, err error) {
	at := strings.IndexAny(word, "=!<>")
	if at < 0 {
		return "", "", &kv.Error{
			Message: fmt.Sprintf("unexpected argument %q", word),
			Hint:    "filters are written field=value, such as " + o.nameField() + "=" + word,
		}
	}
	if name = strings.ReplaceAll(word[:at], "-", "_"); !o.has(name) {
		return "", "", o.unknownField(cmd, word[:at])
	}
	return name, strings.TrimPrefix(word[at:], "="), nil
}

// nameField returns the field that a bare word selects by.
func (o *Options) nameField() string {
	for _, name := range []string{o.NameField, "client_id", "topic"} {
		if o.has(name) {
			return name
		}
	}
	return o.columns[0][0]
}

func (o *Options) has(field string) bool {
	for _, c := range o.columns {
		if c[0] == field {
			return true
		}
	}
	return false
}

func (o *Options) unknownField(cmd *cobra.Command, name string) error {
	e := &kv.Error{Message: fmt.Sprintf("there is no field %q", name)}
	var known []string
	for _, c := range o.columns {
		known = append(known, c[0])
	}
	switch s := kv.Suggest(strings.ReplaceAll(name, "-", "_"), known); {
	case cmd.Flags().Lookup(name) != nil:
		e.Hint = name + " is a flag: --" + name
	case s != "":
		e.Message += fmt.Sprintf(" (did you mean %q?)", s)
	}
	return e
}

// completeWord completes the field of a filter, and its value as that of its flag.
func (o *Options) completeWord(cmd *cobra.Command, words []string, typed string) ([]string, cobra.ShellCompDirective) {
	key, value, ok := strings.Cut(typed, "=")
	if !ok {
		var fields []string
		for _, c := range o.columns {
			fields = append(fields, c[0]+"=\t"+c[1])
		}
		return kv.Candidates(fields), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	complete, ok := cmd.GetFlagCompletionFunc(strings.ReplaceAll(key, "-", "_"))
	if !ok {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	values, directive := complete(cmd, words, value)
	for i, v := range values {
		values[i] = key + "=" + v
	}
	return kv.Candidates(values), directive
}
