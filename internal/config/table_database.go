package config

import "strings"

// database describes one kind of database that can hold users.
type database struct {
	name   string
	title  string // the product name, for descriptions
	port   string
	tls    string // default of ssl, "" when it has none
	hashes []string
	hash   string
}

func databases() []database {
	passwords := []string{"password", "md5", "sha1", "sha256"}
	return []database{
		{name: "postgres", title: "PostgreSQL", port: "5432", tls: off, hashes: []string{"crypt", "bcrypt"}, hash: "crypt"},
		{name: "cockroachdb", title: "CockroachDB", port: "5432", tls: on, hashes: []string{"sha256", "bcrypt"}, hash: "bcrypt"},
		{name: "mysql", title: "MySQL", port: "3306", hashes: passwords, hash: "password"},
		{name: "mysql2", title: "MySQL", port: "3306", tls: off, hashes: passwords, hash: "sha256"},
		{name: "mongodb", title: "MongoDB", port: "27017", tls: off},
		{name: "redis", title: "Redis", port: "6379"},
	}
}

// settings returns the settings of one database, without the prefix "vmq_diversity.".
func (d database) settings() []Setting {
	server := " the " + d.title + " server."
	rows := []Setting{
		{Key: "auth_" + d.name + ".enabled", Type: TypeFlag, Default: off, Doc: "Authenticate clients and read their topic permissions from " + d.title + "."},
		{
			Key: "auth_" + d.name + ".script", Type: TypeFile, Default: "<share>/lua/auth/" + d.name + ".lua",
			Doc: "A custom Lua script that replaces the built-in authentication script for this database.",
		},
		{Key: d.name + ".host", Default: "localhost", Doc: "The host of" + server},
		{Key: d.name + ".port", Type: TypeInt, Min: 1, Max: 65535, Default: d.port, Doc: "The port of" + server},
		{Key: d.name + ".password", Secret: true, Doc: "The password for" + server},
		{Key: d.name + ".pool_size", Type: TypeInt, Min: 1, Max: 1024, Default: "5", Doc: "The maximum number of connections to" + server},
	}
	if d.hash != "" {
		rows[4].Default = "password"
	}
	switch d.name {
	case "redis":
		return append(rows,
			Setting{Key: "redis.user", Doc: "The user name for" + server},
			Setting{Key: "redis.database", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Doc: "The number of the Redis database."})
	case "mongodb":
		rows = append(rows,
			Setting{Key: "mongodb.login", Doc: "The user name for" + server},
			Setting{
				Key: "mongodb.srv",
				Doc: "The host name of a DNS SRV record that lists the servers. " +
					"If an SRV record is set, the settings host and port are not used. " +
					"An SRV record also enables TLS, unless the setting ssl is explicitly off.",
			},
			Setting{Key: "mongodb.auth_source", Default: "admin", Doc: "The MongoDB database that holds the account with which the broker logs in."},
			Setting{Key: "mongodb.database", Doc: "The name of the database on" + server},
			Setting{Key: "mongodb.w_mode", Default: "safe", Doc: "The MongoDB write concern. With the value `unsafe`, writes are not acknowledged."},
			Setting{Key: "mongodb.r_mode", Status: NoEffect, Reason: "VerneMQ has removed this setting; use read_preference instead", Doc: "Read mode."},
			Setting{
				Key: "mongodb.read_preference", Type: TypeEnum, Words: []string{"primary", "primaryPreferred", "secondary", "secondaryPreferred", "nearest"},
				Default: "primaryPreferred",
				Doc:     "The MongoDB read preference.",
			},
			Setting{Key: "mongodb.ssl.sni", Doc: "The server name (SNI) for TLS."})
	default:
		rows = append(rows,
			Setting{Key: d.name + ".user", Default: "root", Doc: "The user name for" + server},
			Setting{Key: d.name + ".database", Default: "vernemq_db", Doc: "The name of the database on" + server},
			Setting{
				Key: d.name + ".password_hash_method", Type: TypeEnum, Words: d.hashes, Default: d.hash,
				Doc: "The hash method of the passwords in the database.",
			})
	}
	if d.tls == "" {
		return rows
	}
	return append(rows,
		Setting{Key: d.name + ".ssl", Type: TypeFlag, Default: d.tls, Doc: "Use TLS for connections to the database."},
		Setting{Key: d.name + ".cafile", Type: TypeFile, Doc: "The CA certificates that verify" + server},
		Setting{Key: d.name + ".certfile", Type: TypeFile, Doc: "The client certificate that this broker presents to the server."},
		Setting{Key: d.name + ".keyfile", Type: TypeFile, Doc: "The private key of the client certificate."},
		Setting{
			Key: d.name + ".ssl.depth", Type: TypeInt, Min: 0, Max: 100, Default: "3",
			Doc: "The maximum number of intermediate certificates in the server's certificate chain.",
		},
		Setting{
			Key: d.name + ".ssl.customize_hostname_check", Type: TypeEnum, Words: []string{"https"}, Default: "https", Status: NoEffect,
			Reason: "the certificate must always match the host name",
			Doc:    "How host names are checked.",
		},
		Setting{
			Key: d.name + ".ssl.verify", Type: TypeEnum, Words: []string{"verify_none", "verify_peer"}, Default: "verify_peer",
			Doc: "Whether the certificate of the database server is verified.",
		},
		Setting{Key: d.name + ".ssl.use_system_cas", Type: TypeFlag, Default: on, Doc: "Trust the operating system's CA certificates."})
}

// databaseSettings returns the settings of all databases.
func databaseSettings() []Setting {
	out := []Setting{
		{
			Key: "vmq_diversity.database_timeout", Type: TypeDuration, Default: "5000",
			Doc: "The time limit for a database query, including the time to connect. If a query takes too long, the client is refused.",
		},
		{
			Key: "vmq_diversity.max_rights_age", Type: TypeDuration, Words: []string{"infinity"}, Default: "infinity",
			Doc: "How long the permissions of a connected client are cached. " +
				"When the cached permissions have expired, the broker reloads them the next time the client publishes or subscribes. " +
				"With the value `infinity`, the cached permissions never expire. " +
				"A change in the database then takes effect when the client reconnects, or when you run `mqadmin session reauthorize`.",
		},
		{
			Key: "vmq_diversity.max_acl_size", Type: TypeBytes, Default: "256KB",
			Doc: "The maximum size of a client's publish_acl or subscribe_acl; 0 means no limit. Clients with a larger ACL are refused.",
		},
		{Key: "vmq_diversity.memcache.host", Default: "localhost", Doc: "The host of the memcached server for Lua scripts."},
		{Key: "vmq_diversity.memcache.port", Type: TypeInt, Min: 1, Max: 65535, Default: "11211", Doc: "The port of the memcached server for Lua scripts."},
	}
	for _, d := range databases() {
		for _, s := range d.settings() {
			s.Key = "vmq_diversity." + s.Key
			out = append(out, s)
		}
	}
	for i := range out {
		out[i].Needs, out[i].Runtime = "plugins.vmq_diversity", out[i].Status == Works && !strings.HasSuffix(out[i].Key,
			".script") && !strings.Contains(out[i].Key, ".memcache.")
	}
	return out
}
