package diversity

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/logins"
)

// LoginKinds returns the kinds of database that can hold users, in the order in which they are queried.
func LoginKinds() []string {
	return []string{"postgres", "cockroachdb", "mysql", "mysql2", "mongodb", "redis"}
}

// loginSettings reads vmq_diversity.*.
func loginSettings(c *config.Config) (logins.Settings, error) {
	s := logins.Settings{
		MaxAge: c.Duration("vmq_diversity.max_rights_age"), MaxACL: int(c.Bytes("vmq_diversity.max_acl_size")),
		// There is no limit per user, because many devices may share a user name and have different passwords.
		Limits: authfile.Limits{PerAddress: c.Int("vmq_passwd.max_checks_per_address")},
	}
	if s.MaxAge == config.Never {
		s.MaxAge = 0
	}
	for _, kind := range LoginKinds() {
		if !c.Flag("vmq_diversity.auth_"+kind+".enabled") || loginScript(c, kind) != "" {
			continue
		}
		db, err := databaseSettings(c, kind)
		if err != nil {
			return s, fmt.Errorf("vmq_diversity.%s: %w", kind, err)
		}
		d := logins.Database{Kind: kind, Settings: db, Method: "bcrypt", Certificates: hashCertificates(c, kind)}
		if kind != "mongodb" && kind != "redis" {
			d.Method = c.String("vmq_diversity." + kind + ".password_hash_method")
		}
		s.Databases = append(s.Databases, d)
	}
	return s, nil
}

// databaseSettings reads vmq_diversity.KIND.*.
func databaseSettings(c *config.Config, kind string) (dbpool.Settings, error) {
	if kind == "memcached" { // only scripts use it
		return dbpool.Settings{
			Host: c.String("vmq_diversity.memcache.host"), Port: c.Int("vmq_diversity.memcache.port"), Timeout: c.Duration("vmq_diversity.database_timeout"),
		}, nil
	}
	prefix := "vmq_diversity." + kind + "."
	s := dbpool.Settings{
		Host: c.String(prefix + "host"), Port: c.Int(prefix + "port"), Password: c.Secret(prefix + "password"),
		PoolSize: c.Int(prefix + "pool_size"), Timeout: c.Duration("vmq_diversity.database_timeout"), Database: c.String(prefix + "database"),
	}
	switch kind {
	case "mongodb":
		s.User = c.String(prefix + "login")
		s.Mongo = dbpool.MongoSettings{
			SRV: c.String(prefix + "srv"), AuthSource: c.String(prefix + "auth_source"),
			ReadPreference: c.String(prefix + "read_preference"), Unsafe: c.String(prefix+"w_mode") == "unsafe",
			PlainSRV: c.IsSet(prefix+"ssl") && !c.Flag(prefix+"ssl"), // a default must not turn encryption off
		}
	case "redis":
		s.User = c.String(prefix + "user")
		s.Database = strconv.Itoa(c.Int(prefix + "database"))
	default:
		s.User = c.String(prefix + "user")
	}
	var err error
	if usesTLS(c, kind) {
		s.TLS, err = databaseTLS(c, prefix)
	}
	return s, err
}

// usesTLS reports whether connections to that kind of database are encrypted.
func usesTLS(c *config.Config, kind string) bool {
	return kind != "mysql" && kind != "redis" && c.Flag("vmq_diversity."+kind+".ssl")
}

// databaseTLSOptions reads the settings for TLS to a database.
func databaseTLSOptions(c *config.Config, prefix string) outbound.TLS {
	cert, key := c.String(prefix+"certfile"), c.String(prefix+"keyfile")
	o := outbound.TLS{
		CAFile: c.String(prefix + "cafile"), SystemCAs: c.Flag(prefix + "ssl.use_system_cas"),
		CertFile: cmp.Or(cert, key), KeyFile: cmp.Or(key, cert), // one file may have both
		MaxIntermediates: c.Int(prefix + "ssl.depth"), LimitChain: true, Insecure: c.String(prefix+"ssl.verify") == "verify_none",
	}
	if prefix == "vmq_diversity.mongodb." {
		o.ServerName = c.String(prefix + "ssl.sni")
	}
	return o
}

// databaseTLS reads the certificates for connections to a database.
func databaseTLS(c *config.Config, prefix string) (*tls.Config, error) {
	o := databaseTLSOptions(c, prefix)
	if o.CAFile == "" && !o.SystemCAs && !o.Insecure {
		return nil, errors.New("no CA is trusted: set cafile, or set ssl.use_system_cas to on")
	}
	return o.Config()
}

// loginFiles returns the certificate files that are reloaded when they change.
func loginFiles(c *config.Config) []string {
	var out []string
	for _, kind := range LoginKinds() {
		if c.Flag("vmq_diversity.auth_" + kind + ".enabled") {
			out = append(out, certificateFiles(c, kind)...)
		}
	}
	return out
}

// certificateFiles returns the certificate files for connections to one kind of database.
func certificateFiles(c *config.Config, kind string) []string {
	prefix := "vmq_diversity." + kind + "."
	if !usesTLS(c, kind) {
		return nil
	}
	var out []string
	for _, key := range []string{"cafile", "certfile", "keyfile"} {
		if path := c.String(prefix + key); path != "" {
			out = append(out, path)
		}
	}
	return out
}

// hashCertificates returns a hash of the TLS settings and the contents of their files, to detect changes.
func hashCertificates(c *config.Config, kind string) string {
	prefix := "vmq_diversity." + kind + "."
	if !usesTLS(c, kind) {
		return ""
	}
	sum := sha256.New()
	for _, key := range []string{"ssl.verify", "ssl.depth", "ssl.use_system_cas"} {
		fmt.Fprintln(sum, c.String(prefix+key))
	}
	if kind == "mongodb" {
		fmt.Fprintln(sum, c.String(prefix+"ssl.sni"))
	}
	for _, path := range certificateFiles(c, kind) {
		data, err := os.ReadFile(path)
		fmt.Fprintln(sum, path, len(data), err != nil)
		sum.Write(data)
	}
	return hex.EncodeToString(sum.Sum(nil))
}
