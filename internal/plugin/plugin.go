// Package plugin defines how the broker creates, reconfigures and stops a plugin. Each plugin in the packages below
// provides a Kind and reads its own settings. Sessions call plugins through package hook.
package plugin

import (
	"context"
	"log/slog"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Kind describes a plugin that is built into the broker, whether it is enabled or not. A broker keeps its Kinds until
// it stops, so a Kind may hold state that has to survive while the plugin is disabled.
type Kind struct {
	// Name is the NAME in the setting plugins.NAME.
	Name string
	// Hooks is a nil pointer of the type that Instance.Hooks returns, so that the hooks of a disabled plugin can be
	// listed. It is nil for a plugin without hooks.
	Hooks any
	// Open creates the plugin with the settings c.
	Open func(env Env, c *config.Config) (Instance, error)
	// CheckSettings returns the errors with which Open would fail. It may be nil.
	CheckSettings func(c *config.Config) error
	// CheckFiles returns the errors in files that the plugin can start without. It may be nil.
	CheckFiles func(c *config.Config) error
	// ListWarnings describes the valid entries in those files that may not have the intended effect. It may be nil.
	ListWarnings func(c *config.Config) []string
	// NeedsValidFiles means that an operator cannot enable the plugin at run time while CheckFiles fails.
	NeedsValidFiles bool
}

// Env has the services that the broker provides to every plugin.
type Env struct {
	Logger  *slog.Logger
	Metrics *metrics.Registry
	// Config returns the current settings.
	Config func() *config.Config
	// OnHooksChanged must be called when the set of hooks that the plugin serves has changed.
	OnHooksChanged func()
}

// Instance is an enabled plugin.
type Instance interface {
	// Hooks returns the value whose methods the sessions call, or nil.
	Hooks() any
	// Run works until ctx ends, which happens when the plugin is disabled or the broker stops. Then it releases the
	// plugin's resources.
	Run(ctx context.Context)
	// Files returns the files that the broker watches. It calls Reload when one of them changes.
	Files() []string
	// Reload reloads these files. The plugin logs the error that it returns.
	Reload() error
	// Check returns an error if the plugin cannot use the changed settings. The broker then rejects the change.
	Check(before, after *config.Config) error
	// Configure applies the changed settings. The plugin logs errors.
	Configure(before, after *config.Config)
}

// NoFiles is embedded by an Instance that reads no files.
type NoFiles struct{}

// Files implements Instance.
func (NoFiles) Files() []string { return nil }

// Reload implements Instance.
func (NoFiles) Reload() error { return nil }

// FileFollower is an Instance that treats a change of its files differently from an operator's request to reload them.
type FileFollower interface{ OnFileChanged() }
