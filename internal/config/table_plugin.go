package config

import (
	"slices"
	"strings"
)

func pluginSettings() []Setting {
	foreign := "third-party plugins cannot be loaded; use Lua scripts (vmq_diversity) or webhooks (vmq_webhooks) instead"
	return []Setting{
		{Key: "plugins.vmq_diversity", Type: TypeFlag, Default: off, Doc: "Enable Lua scripts. " +
			"This plugin can also authenticate and authorize clients against a database."},
		{
			Key: "plugins.vmq_webhooks", Type: TypeFlag, Default: off,
			Doc: "Enable webhooks. A webhook is an HTTP endpoint that the broker calls to authenticate a client, to authorize a " +
				"request or to report an event. " +
				"Configure them with vmq_webhooks.NAME.hook and vmq_webhooks.NAME.endpoint.",
		},
		{Key: "plugins.vmq_bridge", Type: TypeFlag, Default: off, Doc: "Enable bridges to other MQTT brokers."},
		{
			Key: "plugins.vmq_http_pub", Type: TypeFlag, Default: off,
			Doc: "Enable publishing over HTTP. The endpoint is /restmqtt/api/v1/publish, on every HTTP listener that serves the module vmq_http_pub.",
		},
		{Key: "plugins.$name", Type: TypeFlag, Default: off, Status: Refused, Reason: foreign, Doc: "Enable a plugin."},
		{Key: "plugins.$name.path", Type: TypeDir, Needs: "plugins.$name", Status: Refused, Reason: foreign, Doc: "Directory of a plugin."},
		{
			Key: "plugins.$name.priority", Type: TypeInt, Min: 0, Max: atLeast,
			Doc: "The order in which plugins are started and called. Lower numbers come first. " +
				"Plugins without a priority come last, in their default order (for example, vmq_passwd before vmq_acl).",
		},
		{
			Key: "max_plugin_events", Type: TypeInt, Min: 1, Max: 10_000_000, Default: "10000",
			Doc: "The maximum number of events that may wait to be passed to plugins. The limit covers events about queues and sessions. " +
				"Such an event occurs, for example, when a message is dropped or stored for an offline client, a session expires, " +
				"or a will is published. " +
				"When the limit is reached, further events are dropped and counted in the metric plugin_events_dropped.",
		},
		{Key: "wait_for_proc", Default: "vmq_server_sup", Status: NoEffect, Reason: "it refers to an Erlang process", Doc: "The " +
			"Erlang process that VerneMQ waits for before it starts plugins."},
		{
			Key: "default_schema_dir", Type: TypeDir, Words: []string{off}, Default: off, Status: NoEffect, Reason: "the settings are built in",
			Doc: "The directory with additional schema files for VerneMQ's configuration.",
		},
	}
}

func diversitySettings() []Setting {
	return slices.Concat(scriptSettings(), databaseSettings(), httpPubSettings())
}

func httpPubSettings() []Setting {
	rows := []Setting{
		{
			Key: "mqtt_auth.mode", Type: TypeEnum, Words: []string{"on-behalf-of", "predefined"}, Default: "on-behalf-of",
			Doc: "The MQTT identity used for publishing over HTTP. " +
				"With `on-behalf-of`, the broker takes the user, password and client_id from the request. " +
				"With `predefined`, the broker takes the user, password and client id from the mqtt_auth settings.",
		},
		{
			Key: "mqtt_auth.auth_plugin", Default: "mqtt",
			Doc: "The plugin that authenticates the publisher. With the value `mqtt`, the broker uses all enabled plugins, as it does for MQTT clients.",
		},
		{Key: "mqtt_auth.user", Doc: "The user name for publishing over HTTP when mqtt_auth.mode is `predefined`."},
		{Key: "mqtt_auth.password", Secret: true, Doc: "The password for publishing over HTTP when mqtt_auth.mode is `predefined`."},
		{Key: "mqtt_auth.client_id", Doc: "The client id for publishing over HTTP when mqtt_auth.mode is `predefined`."},
		{Key: "mountpoint", Doc: "The mountpoint of messages published over HTTP."},
	}
	var out []Setting
	add := func(prefix string) {
		for _, s := range rows {
			s.Key, s.Needs = prefix+s.Key, "plugins.vmq_http_pub"
			out = append(out, s)
		}
	}
	add("vmq_http_pub.")
	for _, t := range httpTypes {
		add("listener." + t + ".$name.http_modules.vmq_http_pub.")
	}
	return out
}

// scriptSettings are about the Lua scripts of vmq_diversity.
func scriptSettings() []Setting {
	auto := []string{"auto"}
	workers := "the broker computes each bcrypt hash in the call that needs it, without a worker pool"
	rows := []Setting{
		{
			Key: "vmq_diversity.script_dir", Type: TypeDir, Default: "<share>/lua",
			Doc: "The directory of the Lua scripts. " +
				"At startup, the broker loads all *.lua files in this directory in alphabetical order. " +
				"Lua's `require` function also looks for modules in this directory. " +
				"To replace the built-in authentication script of a database, put a file such as auth/redis.lua in this directory. " +
				"The directory does not have to exist.",
		},
		{
			Key: "vmq_diversity.$script.file", Type: TypeFile,
			Doc: "An additional Lua script to load at startup. Additional scripts are loaded after the scripts in script_dir. " +
				"They are loaded in alphabetical order of NAME in the key vmq_diversity.NAME.file.",
		},
		{
			Key: "vmq_diversity.nr_lua_states", Type: TypeInt, Min: 1, Max: 1024, Default: "1", Runtime: true,
			Doc: "The number of Lua interpreters (states) per script, which determines how many calls the script can handle " +
				"concurrently. A script can override this setting with num_states. Each Lua interpreter has its own memory.",
		},
		{
			Key: "vmq_diversity.keep_state", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Keep the variables of a script between calls. " +
				"If this setting is off, every call starts with the values that the variables had just after the script was loaded. " +
				"A script can override this setting with keep_state. " +
				"If you change this setting, only scripts that are loaded afterwards use the new value.",
		},
		{
			Key: "vmq_diversity.call_timeout", Type: TypeDuration, Min: 1, Max: 86_400_000, Default: "10s", Runtime: true,
			Doc: "The time limit for a call to a script, including the wait for a free Lua interpreter. " +
				"If a call takes too long, the broker aborts the call and refuses the client's request. " +
				"The same limit applies to loading a script.",
		},
		{
			Key: "vmq_diversity.max_waiting_calls", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum number of calls that are waiting for one script. Further requests are refused immediately and counted in script_calls_refused.",
		},
		{
			Key: "vmq_diversity.max_state_memory", Type: TypeBytes, Default: "256MB", Runtime: true,
			Doc: "The approximate memory limit for one Lua interpreter. A call that exceeds the limit is aborted. " +
				"The same memory limit applies to each table of the kv module. " +
				"An HTTP response that a script receives may use up to a quarter of the memory limit.",
		},
		{Key: "vmq_diversity.clique_lead_line", Status: NoEffect, Reason: "mqadmin has a help page for each command", Doc: "A line in " +
			"the help text of vmq-admin."},
		{
			Key: "vmq_bcrypt.default_log_rounds", Type: TypeInt, Min: 4, Max: 31, Default: "12", Runtime: true,
			Doc: "The bcrypt cost for hashes that scripts create with bcrypt.gen_salt. Each increment doubles the computing time.",
		},
		{
			Key: "vmq_bcrypt.pool_size", Type: TypeInt, Min: 1, Max: 1024, Words: auto, Default: "1", Status: NoEffect, Reason: workers,
			Doc: "Workers for bcrypt.",
		},
		{
			Key: "vmq_bcrypt.nif_pool_size", Type: TypeInt, Min: 1, Max: 1024, Words: auto, Default: "4", Status: NoEffect, Reason: workers,
			Doc: "The number of native bcrypt workers in VerneMQ.",
		},
		{
			Key: "vmq_bcrypt.nif_pool_max_overflow", Type: TypeInt, Min: 0, Max: 1024, Default: "10", Status: NoEffect, Reason: workers,
			Doc: "The number of additional native bcrypt workers in VerneMQ.",
		},
		{
			Key: "vmq_bcrypt.mechanism", Type: TypeEnum, Words: []string{"nif", "port"}, Default: "port", Status: NoEffect, Reason: workers,
			Doc: "How VerneMQ calls the bcrypt library.",
		},
	}
	for i := range rows {
		rows[i].Needs = "plugins.vmq_diversity"
	}
	return rows
}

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
