package accesscmd

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// NewContext returns the command "context".
func NewContext(f *command.Factory) *cobra.Command {
	return command.NewGroup("context", "Save connection settings under a name",
		"A context stores the address of a broker and the paths of your credential files, so that you do not\n"+
			"have to type them for every command. Commands use the current context by default. To use a different\n"+
			"context for one command, add --context. If you specify a broker with a flag or an environment\n"+
			"variable, mqadmin ignores the current context.\n\n"+
			"Contexts are stored in the file $XDG_CONFIG_HOME/mqadmin/config.yaml, which is\n"+
			"~/.config/mqadmin/config.yaml by default. That file contains only the paths of keys and\n"+
			"certificates, not their contents.",
		"  mqadmin context list",
		newContextAdd(f), newContextList(f), newContextShow(f), newContextUse(f), newContextRemove(f))
}

func newContextAdd(f *command.Factory) *cobra.Command {
	var name string
	var p command.Profile
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Add or replace a context",
		Long: "Saves a context, which holds the socket or address of a broker and the paths of your credential\n" +
			"files. The first context that you add becomes the current context. The context stores only the path\n" +
			"of an API key file, never the key.\n\n" +
			"If a context has several addresses, mqadmin connects to the first address that accepts a connection.\n" +
			"With such a context, you must add --node to commands that change a single node, such as \"node stop\".\n" +
			"This requirement keeps you from changing the wrong node by accident.",
		Example: "  mqadmin context add prod address=mqtt1.example.com:8443 cacert=/etc/mq/ca.pem token-file=/etc/mq/token\n" +
			"  mqadmin context add ha address=mqtt1.example.com:8443,mqtt2.example.com:8443 token-file=/etc/mq/token\n" +
			"  mqadmin context add name=local socket=/run/mqadmin/admin.sock",
		RunE: func(*cobra.Command, []string) error { return addContext(f, name, p) },
	}
	kv.Bind(cmd,
		kv.Arg{Key: "name", Usage: "name of the context", Value: &name, Required: true, Bare: true},
		kv.Arg{Key: "socket", Usage: "path of an admin socket", Value: &p.Socket},
		kv.Arg{Key: "address", Usage: "host:port of an admin listener, or a comma-separated list to try in order", Value: &p.Address},
		kv.Arg{Key: "cacert", Usage: "CA certificate file for verifying the broker", Value: &p.CACert},
		kv.Arg{Key: "cert", Usage: "client certificate file", Value: &p.Cert},
		kv.Arg{Key: "key", Usage: "private key file for the client certificate", Value: &p.Key},
		kv.Arg{Key: "token-file", Usage: "file that contains an API key", Value: &p.TokenFile},
		kv.Arg{Key: "server-name", Usage: "name to expect in the broker's certificate", Value: &p.ServerName})
	command.MarkOffline(cmd)
	command.MarkChanging(cmd)
	return cmd
}

func addContext(f *command.Factory, name string, p command.Profile) error {
	switch {
	case (p.Socket == "") == (p.Address == ""):
		return command.Usage("give exactly one of socket= and address=")
	case p.Socket != "" && p != (command.Profile{Socket: p.Socket}):
		return command.Usage("socket= cannot be combined with certificates, an API key or server-name=")
	case (p.Cert == "") != (p.Key == ""):
		return command.Usage("cert= and key= must be used together")
	}
	if _, err := p.Addresses(); err != nil && p.Address != "" {
		return command.Usage("%v", err)
	}
	for _, path := range []*string{&p.Socket, &p.CACert, &p.Cert, &p.Key, &p.TokenFile} {
		if *path == "" {
			continue
		}
		abs, err := filepath.Abs(*path)
		if err != nil {
			return fmt.Errorf("finding %s: %w", *path, err)
		}
		*path = abs
	}
	all, err := f.LoadProfiles()
	if err != nil {
		return err
	}
	if all.Contexts[name] == p && all.Current != "" {
		return f.Unchanged("Done", "the context "+name+" already has these settings")
	}
	all.Contexts[name] = p
	if all.Current == "" {
		all.Current = name
	}
	return saveContexts(f, all, "contexts_saved")
}

// saveContexts writes the contexts, except in a dry run, and reports the change of one context.
func saveContexts(f *command.Factory, all *command.Profiles, countKey string) error {
	if !f.DryRun {
		if err := f.SaveProfiles(all); err != nil {
			return err
		}
	}
	return f.Changed("Done", command.Counts{countKey: 1})
}

func newContextList(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the contexts",
		Long:    "Lists the contexts, sorted by name.",
		Example: "  mqadmin context list",
		Args:    kv.NoWords,
		RunE: func(*cobra.Command, []string) error {
			all, err := f.LoadProfiles()
			if err != nil {
				return err
			}
			return printContexts(f, all, slices.Sorted(maps.Keys(all.Contexts)))
		},
	}
	command.MarkOffline(cmd)
	return cmd
}

func printContexts(f *command.Factory, all *command.Profiles, names []string) error {
	t := f.Table("Name", "Current", "Socket", "Address", "CACert", "Cert", "Key", "TokenFile", "ServerName")
	for _, name := range names {
		p := all.Contexts[name]
		row := []any{name, name == all.Current}
		for _, v := range []string{p.Socket, p.Address, p.CACert, p.Cert, p.Key, p.TokenFile, p.ServerName} {
			if v == "" {
				row = append(row, nil)
			} else {
				row = append(row, v)
			}
		}
		if err := t.Row(row...); err != nil {
			return err
		}
	}
	return f.CloseTable(t, "there are no contexts; to add one, run: "+f.Name+" context add")
}

// contextFunc acts on the context with the given name.
type contextFunc func(all *command.Profiles, name string) error

// requireContext makes run fail if the context does not exist.
func requireContext(run contextFunc) contextFunc {
	return func(all *command.Profiles, name string) error {
		if _, ok := all.Contexts[name]; !ok {
			return command.Usage("there is no context %q", name)
		}
		return run(all, name)
	}
}

// bindContextName returns a command about one context.
func bindContextName(f *command.Factory, cmd *cobra.Command, required bool, run contextFunc) *cobra.Command {
	var name string
	cmd.RunE = func(*cobra.Command, []string) error {
		all, err := f.LoadProfiles()
		if err != nil {
			return err
		}
		if name == "" {
			name = all.Current
		}
		return run(all, name)
	}
	kv.Bind(cmd, kv.Arg{
		Key: "name", Usage: "name of the context", Value: &name, Required: required, Bare: true,
		Complete: f.ContextNames,
	})
	command.MarkOffline(cmd)
	return cmd
}

func newContextShow(f *command.Factory) *cobra.Command {
	return bindContextName(f, &cobra.Command{
		Use:     "show",
		Short:   "Print one context, by default the current one",
		Long:    "Prints the settings of a context. The command shows the paths of credential files, not their contents.",
		Example: "  mqadmin context show\n  mqadmin context show prod",
	}, false, requireContext(func(all *command.Profiles, name string) error { return printContexts(f, all, []string{name}) }))
}

func newContextUse(f *command.Factory) *cobra.Command {
	cmd := bindContextName(f, &cobra.Command{
		Use:   "use",
		Short: "Make a context the current one",
		Long: "Selects the default context, which is used by every command that does not specify a broker. To\n" +
			"select a context for one shell only, set MQADMIN_CONTEXT instead.",
		Example: "  mqadmin context use prod",
	}, true, requireContext(func(all *command.Profiles, name string) error {
		if all.Current == name {
			return f.Unchanged("Done", name+" is already the current context")
		}
		all.Current = name
		return saveContexts(f, all, "contexts_selected")
	}))
	command.MarkChanging(cmd)
	return cmd
}

func newContextRemove(f *command.Factory) *cobra.Command {
	cmd := bindContextName(f, &cobra.Command{
		Use:   "remove",
		Short: "Remove a context",
		Long: "Removes a context, but not its credential files. If you remove the current context, mqadmin does not\n" +
			"select another context in its place.",
		Example: "  mqadmin context remove prod",
	}, true, func(all *command.Profiles, name string) error {
		if _, ok := all.Contexts[name]; !ok {
			return f.Unchanged("Done", fmt.Sprintf("there is no context %q", name))
		}
		if err := f.Confirm(fmt.Sprintf("The context %s will be removed. Continue?", name)); err != nil {
			return err
		}
		delete(all.Contexts, name)
		if all.Current == name {
			all.Current = ""
		}
		return saveContexts(f, all, "contexts_removed")
	})
	command.MarkDestructive(cmd)
	return cmd
}
