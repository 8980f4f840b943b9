package config

import "strings"

// database is one of the back ends of the authentication scripts.
type database struct {
	name   string
	port   string
	tls    string // default of ssl, "" when it has none
	hashes []string
	hash   string
}

func databases() []database {
	passwords := []string{"password", "md5", "sha1", "sha256"}
	return []database{
		{name: "postgres", port: "5432", tls: off, hashes: []string{"crypt", "bcrypt"}, hash: "crypt"},
		{name: "cockroachdb", port: "5432", tls: on, hashes: []string{"sha256", "bcrypt"}, hash: "bcrypt"},
		{name: "mysql", port: "3306", hashes: passwords, hash: "password"},
		{name: "mysql2", port: "3306", tls: off, hashes: passwords, hash: "sha256"},
		{name: "mongodb", port: "27017", tls: off},
		{name: "redis", port: "6379"},
	}
}

// settings are the rows of one database, without "vmq_diversity.". All of them can change
// while clients are connected.
func (d database) settings() []Setting {
	of, to := " of "+d.name+".", " to "+d.name+"."
	rows := []Setting{
		{Key: "auth_" + d.name + ".enabled", Type: TypeFlag, Default: off, Doc: "Let clients in whose user name and password are in " + d.name + ", with the rights that stand there."},
		{Key: "auth_" + d.name + ".script", Type: TypeFile, Default: "<share>/lua/auth/" + d.name + ".lua", Doc: "A Lua script of your own that decides instead."},
		{Key: d.name + ".host", Default: "localhost", Doc: "Host" + of},
		{Key: d.name + ".port", Type: TypeInt, Min: 1, Max: 65535, Default: d.port, Doc: "Port" + of},
		{Key: d.name + ".password", Secret: true, Doc: "Password" + of},
		{Key: d.name + ".pool_size", Type: TypeInt, Min: 1, Max: 1024, Default: "5", Doc: "How many connections there are at most" + to},
	}
	if d.hash != "" {
		rows[4].Default = "password"
	}
	switch d.name {
	case "redis":
		return append(rows,
			Setting{Key: "redis.user", Doc: "User" + of},
			Setting{Key: "redis.database", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Doc: "Number of the database."})
	case "mongodb":
		rows = append(rows,
			Setting{Key: "mongodb.login", Doc: "User" + of},
			Setting{Key: "mongodb.srv", Doc: "Host name of an SRV record, which is asked for the servers instead of host and port. It implies TLS unless ssl is explicitly set to off."},
			Setting{Key: "mongodb.auth_source", Default: "admin", Doc: "Database that has the user."},
			Setting{Key: "mongodb.database", Doc: "Database" + of},
			Setting{Key: "mongodb.w_mode", Default: "safe", Doc: "Write concern" + of + " unsafe does not wait for an answer."},
			Setting{Key: "mongodb.r_mode", Status: NoEffect, Reason: "VerneMQ has removed it; see read_preference", Doc: "Read mode."},
			Setting{Key: "mongodb.read_preference", Type: TypeEnum, Words: []string{"primary", "primaryPreferred", "secondary", "secondaryPreferred", "nearest"}, Default: "primaryPreferred", Doc: "Read preference" + of},
			Setting{Key: "mongodb.ssl.sni", Doc: "Host name for TLS."})
	default:
		rows = append(rows,
			Setting{Key: d.name + ".user", Default: "root", Doc: "User" + of},
			Setting{Key: d.name + ".database", Default: "vernemq_db", Doc: "Database" + of},
			Setting{Key: d.name + ".password_hash_method", Type: TypeEnum, Words: d.hashes, Default: d.hash, Doc: "How passwords are stored there."})
	}
	if d.tls == "" {
		return rows
	}
	return append(rows,
		Setting{Key: d.name + ".ssl", Type: TypeFlag, Default: d.tls, Doc: "Use TLS."},
		Setting{Key: d.name + ".cafile", Type: TypeFile, Doc: "Certificates of the authorities that are trusted" + to},
		Setting{Key: d.name + ".certfile", Type: TypeFile, Doc: "Client certificate."},
		Setting{Key: d.name + ".keyfile", Type: TypeFile, Doc: "Key of the client certificate."},
		Setting{Key: d.name + ".ssl.depth", Type: TypeInt, Min: 0, Max: 100, Default: "3", Doc: "Intermediate certificates that are accepted."},
		Setting{Key: d.name + ".ssl.customize_hostname_check", Type: TypeEnum, Words: []string{"https"}, Default: "https", Status: NoEffect, Reason: "the certificate must always be for the host", Doc: "How host names are checked."},
		Setting{Key: d.name + ".ssl.verify", Type: TypeEnum, Words: []string{"verify_none", "verify_peer"}, Default: "verify_peer", Doc: "Whether the certificate is checked."},
		Setting{Key: d.name + ".ssl.use_system_cas", Type: TypeFlag, Default: on, Doc: "Trust the authorities that the system trusts."})
}

// databaseSettings are those of the databases that have users.
func databaseSettings() []Setting {
	out := []Setting{
		{Key: "vmq_diversity.database_timeout", Type: TypeDuration, Default: "5000", Doc: "How long a query may take, connecting included. Then the client is refused."},
		{Key: "vmq_diversity.max_rights_age", Type: TypeDuration, Words: []string{"infinity"}, Default: "infinity", Doc: "How old the rights of a connected client may be when it publishes or subscribes; older ones are read again. With infinity a changed row counts when the client connects again, or after session reauthorize."},
		{Key: "vmq_diversity.max_acl_size", Type: TypeBytes, Default: "256KB", Doc: "The largest publish_acl or subscribe_acl of a client, 0 for no limit. Clients with more are refused."},
		{Key: "vmq_diversity.memcache.host", Default: "localhost", Doc: "Host of memcached, for Lua scripts."},
		{Key: "vmq_diversity.memcache.port", Type: TypeInt, Min: 1, Max: 65535, Default: "11211", Doc: "Port of memcached, for Lua scripts."},
	}
	for _, d := range databases() {
		for _, s := range d.settings() {
			s.Key = "vmq_diversity." + s.Key
			out = append(out, s)
		}
	}
	for i := range out {
		out[i].Needs, out[i].Runtime = "plugins.vmq_diversity", out[i].Status == Works && !strings.HasSuffix(out[i].Key, ".script") && !strings.Contains(out[i].Key, ".memcache.")
	}
	return out
}
