package authfile

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin"
)

// fileAuth is implemented by Passwd and ACL, which each read one file.
type fileAuth interface {
	Run(ctx context.Context)
	Reload() error
	File() string
	Interval() time.Duration
	Configure(path string, interval time.Duration) error
	// Check returns an error if a file cannot be used.
	Check(path string) error
	listWarnings() []string
	onFileChanged()
}

// instance applies the settings to a fileAuth.
type instance struct {
	fileAuth
	fileKey, intervalKey string
}

// Hooks implements plugin.Instance.
func (p *instance) Hooks() any { return p.fileAuth }

// Files implements plugin.Instance.
func (p *instance) Files() []string { return []string{p.File()} }

// OnFileChanged implements plugin.FileFollower.
func (p *instance) OnFileChanged() { p.onFileChanged() }

// Check implements plugin.Instance.
func (p *instance) Check(before, after *config.Config) error {
	path := after.String(p.fileKey)
	if before.String(p.fileKey) == path {
		return nil
	}
	if err := p.fileAuth.Check(path); err != nil {
		return fmt.Errorf("%s was not changed: %w", p.fileKey, err)
	}
	return nil
}

// Configure implements plugin.Instance.
func (p *instance) Configure(before, after *config.Config) {
	p.applyLimits(after)
	if before.String(p.fileKey) != after.String(p.fileKey) || before.Duration(p.intervalKey) != after.Duration(p.intervalKey) {
		_ = p.fileAuth.Configure(after.String(p.fileKey), after.Duration(p.intervalKey)) // logged, and shown by a gauge
	}
}

// newKind describes a plugin whose file and reload interval are in the given settings.
func newKind(name, fileKey, intervalKey string, hooks any, clients Clients, open func(FileOptions) fileAuth) plugin.Kind {
	return plugin.Kind{
		Name: name, Hooks: hooks,
		Open: func(env plugin.Env, c *config.Config) (plugin.Instance, error) {
			p := &instance{fileKey: fileKey, intervalKey: intervalKey, fileAuth: open(FileOptions{
				Path: c.String(fileKey), OptionalPath: c.OptionalPasswordFile(), ReadFile: os.ReadFile, Interval: c.Duration(intervalKey),
				Logger: env.Logger.With("part", "auth"), Metrics: env.Metrics, OnChanged: env.OnHooksChanged,
				Clients: clients, RestrictsStoredUsers: !c.Flag(OpenToStoredUsers),
			})}
			p.applyLimits(c)
			return p, nil
		},
		CheckFiles: func(c *config.Config) error {
			o := FileOptions{Path: c.String(fileKey), OptionalPath: c.OptionalPasswordFile(), ReadFile: os.ReadFile, Metrics: metrics.New()}
			if err := open(o).Check(o.Path); err != nil {
				return fmt.Errorf("%s: the file cannot be used, so the plugin grants no access: %w", fileKey, err)
			}
			return nil
		},
		ListWarnings: func(c *config.Config) []string {
			return open(FileOptions{Path: c.String(fileKey), ReadFile: os.ReadFile, Metrics: metrics.New()}).listWarnings()
		},
	}
}

// PasswdKind describes the plugin vmq_passwd.
func PasswdKind(clients Clients) plugin.Kind {
	return newKind(PasswdName, "vmq_passwd.password_file", "vmq_passwd.password_reload_interval", (*Passwd)(nil), clients,
		func(o FileOptions) fileAuth { return NewPasswd(o) })
}

// ACLKind describes the plugin vmq_acl.
func ACLKind(clients Clients) plugin.Kind {
	return newKind(ACLName, "vmq_acl.acl_file", "vmq_acl.acl_reload_interval", (*ACL)(nil), clients,
		func(o FileOptions) fileAuth { return NewACL(o) })
}

// applyLimits limits the number of concurrent password checks.
func (p *instance) applyLimits(c *config.Config) {
	if passwd, ok := p.fileAuth.(*Passwd); ok {
		passwd.Limit(Limits{PerAddress: c.Int("vmq_passwd.max_checks_per_address"), PerUser: c.Int("vmq_passwd.max_checks_per_user")})
	}
}
