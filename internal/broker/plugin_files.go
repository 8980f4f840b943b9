package broker

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// fileAuth is a plugin of package auth: it decides by one file.
type fileAuth interface {
	Run(ctx context.Context)
	Reload() error
	File() string
	Interval() time.Duration
	Configure(path string, interval time.Duration) error
	// Check returns an error if a file cannot be used.
	Check(path string) error
}

// filePlugin joins such a plugin with its settings.
type filePlugin struct {
	fileAuth
	file, interval string                         // keys
	limit          func(fileAuth, *config.Config) // nil if it has no limits
}

// Hooks implements plugin.
func (p *filePlugin) Hooks() any { return p.fileAuth }

// Files implements plugin.
func (p *filePlugin) Files() []string { return []string{p.File()} }

// Check implements plugin.
func (p *filePlugin) Check(before, after *config.Config) error {
	path := after.String(p.file)
	if before.String(p.file) == path {
		return nil
	}
	if err := p.fileAuth.Check(path); err != nil {
		return fmt.Errorf("%s is not changed: %w", p.file, err)
	}
	return nil
}

// Configure implements plugin.
func (p *filePlugin) Configure(before, after *config.Config) {
	if p.limit != nil {
		p.limit(p.fileAuth, after)
	}
	if before.String(p.file) != after.String(p.file) || before.Duration(p.interval) != after.Duration(p.interval) {
		_ = p.fileAuth.Configure(after.String(p.file), after.Duration(p.interval)) // logged, and shown by a gauge
	}
}

// fileKind describes a plugin that decides by the file that the setting file names.
func fileKind(name, file, interval string, hooks any, open func(authfile.FileOptions) fileAuth, limit func(fileAuth, *config.Config)) pluginKind {
	return pluginKind{
		name: name, hooks: hooks,
		open: func(b *Broker, c *config.Config) (plugin, error) {
			p := &filePlugin{file: file, interval: interval, limit: limit, fileAuth: open(authfile.FileOptions{
				Path: c.String(file), ReadFile: os.ReadFile, Interval: c.Duration(interval),
				Logger: b.log.With("part", "auth"), Metrics: b.metrics,
			})}
			if limit != nil {
				limit(p.fileAuth, c)
			}
			return p, nil
		},
		check: func(c *config.Config) error {
			path := c.String(file)
			if err := open(authfile.FileOptions{Path: path, ReadFile: os.ReadFile, Metrics: metrics.New()}).Check(path); err != nil {
				return fmt.Errorf("%s: file cannot be used: it grants nothing: %w", file, err)
			}
			return nil
		},
	}
}

func passwdKind() pluginKind {
	return fileKind(authfile.PasswdName, "vmq_passwd.password_file", "vmq_passwd.password_reload_interval", (*authfile.Passwd)(nil),
		func(o authfile.FileOptions) fileAuth { return authfile.NewPasswd(o) }, limitChecks)
}

func aclKind() pluginKind {
	return fileKind(authfile.ACLName, "vmq_acl.acl_file", "vmq_acl.acl_reload_interval", (*authfile.ACL)(nil),
		func(o authfile.FileOptions) fileAuth { return authfile.NewACL(o) }, nil)
}

// limitChecks bounds the password checks that may be under way.
func limitChecks(p fileAuth, c *config.Config) {
	p.(*authfile.Passwd).Limit(authfile.Limits{PerAddress: c.Int("vmq_passwd.max_checks_per_address"), PerUser: c.Int("vmq_passwd.max_checks_per_user")})
}
