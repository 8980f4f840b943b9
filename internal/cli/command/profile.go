package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/mqadmin/mqadmin/api/client"
)

// ContextEnv names the environment variable with the name of a context.
const ContextEnv = "MQADMIN_CONTEXT"

// Profile is a context: saved connection settings.
type Profile = client.Config

// Profiles is the content of the file of contexts.
type Profiles = client.Contexts

// LoadProfiles reads the file of contexts.
func (f *Factory) LoadProfiles() (*Profiles, error) {
	path, err := client.ContextsPath(f.Getenv)
	if err != nil {
		return &Profiles{Contexts: map[string]Profile{}}, nil //nolint:nilerr // a service without a home directory has no contexts
	}
	all, err := client.ReadContexts(path)
	if _, isUnreadable := errors.AsType[*fs.PathError](err); err != nil && !isUnreadable {
		return nil, Usage("%v", err)
	}
	return all, err
}

// SaveProfiles replaces the file of contexts atomically.
func (f *Factory) SaveProfiles(p *Profiles) error {
	path, err := client.ContextsPath(f.Getenv)
	if err != nil {
		return err
	}
	b, err := yaml.Marshal(p)
	if err != nil {
		return fmt.Errorf("writing contexts: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("writing contexts: %w", err)
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), ".config-*") // mode 0600
	if err != nil {
		return fmt.Errorf("writing contexts: %w", err)
	}
	_, err = tmp.Write(b)
	if err = errors.Join(err, tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		os.Remove(tmp.Name())
		return fmt.Errorf("writing contexts: %w", err)
	}
	return nil
}

// ContextNames completes --context.
func (f *Factory) ContextNames(context.Context) []string {
	all, err := f.LoadProfiles()
	if err != nil {
		return nil
	}
	return slices.Sorted(maps.Keys(all.Contexts))
}

// resolve fills in the connection flags from the named context. Without a name it uses the current context, unless a
// flag or the environment selects a broker.
func (f *Factory) resolve() error {
	name := f.ContextName
	elsewhere := f.Address != "" || f.Socket != ""
	if name == "" {
		name = f.Getenv(ContextEnv)
		elsewhere = elsewhere || f.Getenv(AddressEnv) != "" || f.Getenv(SocketEnv) != ""
	}
	if name == "" && elsewhere {
		return nil
	}
	all, err := f.LoadProfiles()
	if err != nil {
		return err
	}
	if name == "" {
		if name = all.Current; name == "" {
			return nil
		}
	}
	p, ok := all.Contexts[name]
	if !ok {
		return &Failure{
			Code: ExitUsage, Reason: "USAGE", Message: fmt.Sprintf("there is no context %q", name),
			Hint: "to list the contexts, run: " + f.Name + " context list",
		}
	}
	if !elsewhere {
		f.Socket, f.Address = p.Socket, p.Address
	}
	if f.Cert == "" && f.Key == "" {
		f.Cert, f.Key = p.Cert, p.Key
	}
	for _, v := range []struct{ to, from *string }{
		{&f.CACert, &p.CACert}, {&f.ServerName, &p.ServerName},
	} {
		if *v.to == "" {
			*v.to = *v.from
		}
	}
	if f.TokenFile == "" && f.Getenv(TokenEnv) == "" && f.Getenv(TokenFileEnv) == "" {
		f.TokenFile = p.TokenFile
	}
	return nil
}
