package broker

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin/diversity"
)

// loginLines turn all databases on, at addresses without a server.
func loginLines(dir string) []string {
	out := []string{"plugins.vmq_diversity = on", "vmq_diversity.mongodb.database = users"}
	for _, kind := range diversity.LoginKinds() {
		prefix := "vmq_diversity." + kind
		out = append(out, "vmq_diversity.auth_"+kind+".enabled = on", prefix+".host = 127.0.0.1", prefix+".port = 1")
		if kind != "mysql" && kind != "redis" {
			out = append(out, prefix+".ssl = on", prefix+".cafile = "+filepath.Join(dir, "pair.pem"))
		}
	}
	return out
}

// loginLiveCases has one for each setting of the databases, see liveCases.
func loginLiveCases(dir string) map[string]liveCase {
	pair := dir + "//pair.pem" // the same file under another name
	values := map[string]string{
		"enabled": "off", "host": "127.0.0.2", "port": "2", "password": "other", "pool_size": "7", "user": "other", "database": "7",
		"ssl": "off", "cafile": pair, "certfile": pair, "keyfile": pair, "ssl.depth": "7", "ssl.verify": "verify_none", "ssl.use_system_cas": "off",
		"login": "other", "srv": "db.invalid", "auth_source": "other", "w_mode": "unsafe", "read_preference": "nearest", "ssl.sni": "db.invalid",
		"database_timeout": "7s", "max_rights_age": "7s", "max_acl_size": "7KB",
	}
	out := map[string]liveCase{}
	for _, key := range config.Keys() {
		s, _ := config.Lookup(key)
		rest, ok := strings.CutPrefix(key, "vmq_diversity.")
		if !ok || !s.Runtime || s.Status != config.Works {
			continue
		}
		value := values[rest]
		if kind, name, ok := strings.Cut(rest, "."); ok && value == "" {
			if value = values[name]; name == "password_hash_method" {
				value = map[string]string{"postgres": "bcrypt", "cockroachdb": "sha256"}[kind]
				if value == "" {
					value = "md5"
				}
			}
		}
		if value == "" {
			continue // the settings of scripts have their own
		}
		out[key] = liveCase{value, func(b *Broker) any {
			s := findRunning[*diversity.Plugin](b.plugins).Logins.Settings()
			text := fmt.Sprint(s.MaxAge, s.MaxACL, s.Limits)
			for _, d := range s.Databases {
				d.TLS = nil // Certificates has the difference
				text += fmt.Sprintf("\n%+v %s", d, d.Password.Reveal())
			}
			return text
		}}
	}
	return out
}
