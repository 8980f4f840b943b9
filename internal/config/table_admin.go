package config

import (
	"strings"
	"time"
	"unicode/utf8"
)

const reloadRule = "A change that only adds access applies at once. One that takes access away applies at the first reload at which the file has " +
	"been unchanged for 5 seconds. With 0, the file is read only at SIGHUP or `mqadmin config reload`."

func authSettings() []Setting {
	return []Setting{
		{Key: "plugins.vmq_passwd", Type: TypeFlag, Default: on, Doc: "Authenticate clients with the password file."},
		{
			Key: "plugins.vmq_acl", Type: TypeFlag, Default: on,
			Doc: "Authorize publishing and subscribing with the ACL file. The default is off if there is no configuration file and all listeners are " +
				"on loopback.",
		},
		{
			Key: "vmq_passwd.password_file", Type: TypeFile, Default: "<etc>/vmq.passwd", Runtime: true,
			Doc: "The password file. If the file does not exist, the plugin vmq_passwd accepts no clients.",
		},
		{
			Key: "vmq_passwd.password_reload_interval", Type: TypeDuration, Unit: Seconds, Default: "10", Runtime: true,
			Doc: "How often the password file is reloaded. " + reloadRule,
		},
		{
			Key: "vmq_passwd.max_checks_per_address", Type: TypeInt, Min: 0, Max: atLeast, Default: "1000", Runtime: true,
			Doc: "The maximum number of pending password checks per IP address; 0 means no limit. A check is pending while it is waiting or running. " +
				"When the limit is reached, the broker refuses further clients and tells them that the server is busy. " +
				"Clients whose password was verified earlier do not count toward the limit.",
		},
		{
			Key: "vmq_passwd.max_checks_per_user", Type: TypeInt, Min: 0, Max: atLeast, Default: "20", Runtime: true,
			Doc: "The maximum number of pending password checks per user name; 0 means no limit. Pending checks of the same password count as one. " +
				"When the limit is reached, the broker refuses further clients and tells them that the server is busy.",
		},
		{
			Key: "vmq_acl.acl_file", Type: TypeFile, Default: "<etc>/vmq.acl", Runtime: true,
			Doc: "The ACL file. If the file does not exist, the plugin vmq_acl allows no topics.",
		},
		{
			Key: "vmq_acl.open_to_stored_users", Type: TypeFlag, Default: on,
			Doc: "Apply the line `topic #` for all clients to the users of `mqadmin user add` too. With off, such a user needs rules of its own. " +
				"The image and the packages turn it off, because their ACL file has that line.",
		},
		{
			Key: "vmq_acl.acl_reload_interval", Type: TypeDuration, Unit: Seconds, Default: "10", Runtime: true,
			Doc: "How often the ACL file is reloaded. " + reloadRule,
		},
		{
			Key: "authentication_methods", Type: TypeList, Runtime: true, Connect: true,
			Doc: "The methods that MQTT 5 clients may use for enhanced authentication (AUTH packets). " +
				"The method SCRAM-SHA-256 needs password file entries that were written with `broker passwd --scram`. " +
				"The plugin vmq_jwt handles the methods OAUTH2-JWT and CUSTOM-JWT. " +
				"The broker passes all other methods to the plugins. " +
				"A client that requests a method not listed here is refused with reason code 0x8C.",
		},
		{
			Key: "authentication_max_rounds", Type: TypeInt, Min: 1, Max: 1000, Default: "10", Runtime: true, Connect: true,
			Doc: "The maximum number of packets that a client may send during one MQTT 5 enhanced authentication. " +
				"The whole authentication must finish within mqtt_connect_timeout.",
		},
		{
			Key: "crl_refresh_interval", Type: TypeDuration, Default: "60000",
			Doc: "How often the certificates and certificate revocation lists of TLS listeners are reloaded.",
		},
		{
			Key: "logging.obfuscation_secret", Secret: true, Default: "random", Status: NoEffect,
			Reason: "credentials are neither logged nor kept after authentication",
			Doc:    "The secret with which VerneMQ hides credentials in memory and in logs.",
		},
	}
}

func adminSettings() []Setting {
	return append([]Setting{
		{
			Key: "admin.socket", Type: TypeFile, Default: "<run>/admin.sock",
			Doc: "The Unix socket through which mqadmin connects to the broker. " +
				"Two system users have the admin role on this socket: root, and the user that runs the broker. " +
				"On Windows, the broker writes the name of its named pipe to this file. Administrators and the broker's account can open the pipe.",
		},
		{Key: "admin.socket.group", Doc: "A system group whose members also have the admin role on admin.socket."},
		{
			Key: "admin.listener", Type: TypeAddress,
			Doc: "The address (ip:port) on which mqadmin can connect over the network. " +
				"Connections to this address use TLS, and authenticate with a client certificate or an API key. " +
				"By default, the admin API does not listen on the network.",
		},
		{
			Key: "admin.cafile", Type: TypeFile, MustExist: true,
			Doc: "The CA certificates (PEM) that verify client certificates on admin.listener. " +
				"If no CA certificates are set, clients must use an API key.",
		},
		{Key: "admin.certfile", Type: TypeFile, MustExist: true, Doc: "The server certificate (PEM) for admin.listener."},
		{Key: "admin.keyfile", Type: TypeFile, MustExist: true, Doc: "The private key (PEM) for admin.certfile."},
		{
			Key: "admin.max_concurrent_calls", Type: TypeInt, Min: 1, Max: 65536, Default: "64",
			Doc: "The maximum number of concurrent admin API calls; further calls wait. " +
				"Calls on admin.socket are counted separately from calls over the network (admin.listener and HTTP). " +
				"For calls over the network, the limit applies separately to each role.",
		},
		{
			Key: "admin.max_streams", Type: TypeInt, Min: 1, Max: 65536, Default: "64",
			Doc: "The maximum number of open event and trace streams, of workers that use group work or api/worker, and of producers that use api/producer. " +
				"Further ones are refused. Each role has its own limit, as with admin.max_concurrent_calls.",
		},
		{
			Key: "admin.max_regexp_size", Type: TypeInt, Min: 1, Max: 1 << 24, Default: "100000",
			Doc: "The maximum total size of the regular expressions in the search conditions of one request. " +
				"The size of a regular expression is its length after repetitions such as a{3} have been written out. " +
				"Each character class or range with non-ASCII characters adds 1000 to the size. " +
				"In a case-insensitive expression (?i), each non-ASCII class or range adds 10,000 instead.",
		},
		{
			Key: "admin.max_list_entries", Type: TypeInt, Min: 1, Max: 1 << 20, Default: "2000",
			Doc: "The maximum length of a list in a read request to the admin API, such as a list of fields, search conditions or metric names. " +
				"The limit applies to each list separately. A request with a longer list is refused.",
		},
		{
			Key: "admin.max_viewer_message_size", Type: TypeBytes, Default: "24MB",
			Doc: "The maximum size of a queued message that the broker reads from disk for a caller with the viewer role; 0 means no limit. " +
				"To list a message, the broker needs up to three times the size of that message in memory, even if the payload is not shown. " +
				"The broker refuses a viewer's request if the response would require reading a message above this limit.",
		},
		{
			Key: "admin.max_viewer_bytes", Type: TypeBytes, Default: "8MB",
			Doc: "A memory limit for callers with the viewer role; 0 means no limit. " +
				"When a viewer lists messages, each payload must fit within this limit. " +
				"The limit also applies to the total size of the rows that one call holds in memory for sorting or merging. " +
				"The complete response may be larger than the limit.",
		},
		{
			Key: "admin.max_connections", Type: TypeInt, Min: 1, Max: 1 << 20, Default: "1000",
			Doc: "The maximum number of admin API connections. admin.socket and admin.listener may each have this many. Further connections wait.",
		},
		{
			Key: "admin.max_failed_logins", Type: TypeInt, Min: 0, Max: 1 << 20, Default: "10",
			Doc: "The maximum number of failed logins per minute from one address; 0 means no limit. " +
				"A failed login is a request with an invalid or expired API key. Requests to admin.listener and to HTTP listeners both count. " +
				"When an address reaches the limit, the broker refuses its further attempts. " +
				"A valid API key of at least 16 characters is accepted even from an address that has reached the limit.",
		},
		{
			Key: "admin.max_failed_addresses", Type: TypeInt, Min: 2, Max: 1 << 24, Default: "4096",
			Doc: "The maximum number of addresses for which the broker counts failed logins (see admin.max_failed_logins). " +
				"When the limit is exceeded, the broker forgets the older half of the tracked addresses.",
		},
		{Key: "max_api_keys", Type: TypeInt, Min: 1, Max: 1 << 20, Default: "1000", Doc: "The maximum number of API keys."},
	}, httpSettings()...)
}

func httpSettings() []Setting {
	return []Setting{
		{
			Key: "http_modules", Type: TypeList, Default: "[vmq_metrics_http,vmq_http_mgmt_api,vmq_status_http,vmq_health_http,vmq_http_v2_api]",
			Doc: "The modules that HTTP listeners serve, unless a listener has its own list. " +
				"The modules vmq_http_pub, rest_api and console are served only if they are listed. " +
				"Without a configuration file, listener.http.default also serves the console if it is on loopback.",
		},
		{
			Key: "http_module.$name.auth.mode", Type: TypeEnum, Words: []string{"noauth", "apikey"}, Default: "noauth",
			Doc: "Authentication for the HTTP module vmq_metrics_http, vmq_health_http or vmq_status_http. " +
				"With `noauth`, all requests are allowed. " +
				"With `apikey`, each request needs an API key with the scope of the module: metrics, health or status. " +
				"Send the API key as the HTTP Basic user name, or in the header x-api-key. " +
				"The metrics, health and status modules expose no data about individual clients. " +
				"The HTTP APIs have their own authentication settings.",
		},
		{
			Key: "http_module.vmq_http_mgmt_api.auth.mode", Type: TypeEnum, Words: []string{"noauth", "apikey"}, Default: "apikey",
			Doc: "Authentication for /api/v1. With `apikey`, each request needs an API key with the scope mgmt. " +
				"With `noauth`, all requests are allowed. " +
				"Setting this global option to `noauth` has no effect on listeners that other machines can reach. " +
				"To turn off authentication on such a listener, set listener.http.NAME.http_module.vmq_http_mgmt_api.auth.mode. " +
				"The other HTTP APIs also ignore a global `noauth` on listeners that other machines can reach.",
		},
		{
			Key: "http_module.vmq_http_pub.auth.mode", Type: TypeEnum, Words: []string{"noauth", "apikey"}, Default: "apikey",
			Doc: "Authentication for publishing over HTTP. With `apikey`, each request needs an API key with the scope httppub. " +
				"With `noauth`, no API key is needed. In both modes, the plugins also check the MQTT identity under which the message is published.",
		},
		{
			Key: "http_module.vmq_http_v2_api.auth.mode", Type: TypeEnum, Words: []string{"noauth", "apikey"}, Default: "apikey",
			Doc: "Authentication for /api/v2. With `apikey`, each request needs an API key with the scope api2. With `noauth`, all requests are allowed.",
		},
		{
			Key: "http_module.rest_api.auth.mode", Type: TypeEnum, Words: []string{"noauth", "apikey"}, Default: "apikey",
			Doc: "Authentication for /api/v3. With `apikey`, each request needs an API key with the scope mgmt. With `noauth`, all requests are allowed.",
		},
		{
			Key: "http_module.console.auth.mode", Type: TypeEnum, Words: []string{"noauth", "apikey"}, Default: "apikey",
			Doc: "Authentication for the web console at /console. " +
				"With `apikey`, users log in either with a client certificate or with an API key. The key must have the scope mgmt. " +
				"With `noauth`, everyone has administrator access.",
		},
		{
			Key: consoleURLKey, Form: "a URL without a path, such as https://mqtt.example.com:8443", check: checkOrigin,
			Doc: "The address at which a browser reaches this node's web console. `mqadmin console` uses it in its links. " +
				"Set it if a proxy or a container's published port is in front of the listener. By default, the links have the listener's address. " +
				"For container.console_port, they have 127.0.0.1 and that port.",
		},
		{
			Key: "console.login_lifetime", Type: TypeDuration, Unit: Seconds, Default: "43200",
			Doc: "How long a login to the web console is valid. A login also ends when its API key is deleted or expires.",
		},
		{
			Key: "console.link_lifetime", Type: TypeDuration, Unit: Seconds, Default: "300",
			Doc: "How long an unused login link from `mqadmin console` is valid.",
		},
		{
			Key: "console.max_links", Type: TypeInt, Min: 0, Max: atLeast, Default: "1000",
			Doc: "The maximum number of login links on a node that are unused, or whose login has not ended. 0 turns the links off.",
		},
		{
			Key: "min_apikey_length", Type: TypeInt, Min: 0, Max: 1024, Default: "16",
			Doc: "The minimum length of a key that is added with `mqadmin api-key add`. " +
				"Generated keys have 32 characters, unless this setting requires more.",
		},
		{
			Key: "max_apikey_expiry_days", Type: TypeInt, Min: 0, Max: atLeast, Words: []string{"undefined"}, Default: "undefined",
			Doc: "The maximum lifetime of an API key, in days. If a maximum lifetime is set, `mqadmin api-key create` requires the argument expires=.",
		},
		{
			Key: "vmq_web_ui.$section.$option", Status: NoEffect, Reason: "the status page has no settings of its own",
			Doc: "Setting of VerneMQ's web interface.",
		},
		{
			Key: "vmq_web_ui.admin.user_pwd", Secret: true, Status: NoEffect, Reason: "the status page has no settings of its own",
			Doc: "Password of VerneMQ's web interface.",
		},
		{
			Key: "vmq_web_ui.mgmt_api.key", Secret: true, Status: NoEffect, Reason: "the status page has no settings of its own",
			Doc: "API key of VerneMQ's web interface.",
		},
	}
}

func metricSettings() []Setting {
	return []Setting{
		{
			Key: "systree_enabled", Type: TypeFlag, Default: on, Runtime: true,
			Doc: "Publish this node's metrics under $SYS/<node>/. " +
				"Each underscore in a metric name becomes a slash in the topic, as in $SYS/VerneMQ@10.0.0.1/mqtt/publish/received. " +
				"Clients can subscribe to the $SYS topics but cannot publish to them.",
		},
		{
			Key: "systree_interval", Type: TypeDuration, Form: "0, or at least 100 ms, as a number of milliseconds or a duration such as 90s",
			check: checkPause, Default: "20000", Runtime: true, Needs: "systree_enabled",
			Doc: "How often the $SYS topics are published; 0 disables them. The first update is published one second after startup. " +
				"If the previous update is still being delivered, the broker skips the next update and counts it in the metric " +
				"systree_rounds_skipped.",
		},
		{
			Key: "systree_mountpoint", Runtime: true, Needs: "systree_enabled",
			Doc: "The mountpoint of $SYS messages. Clients on other mountpoints do not receive $SYS messages.",
		},
		{Key: "systree_qos", Type: TypeInt, Min: 0, Max: 2, Default: "0", Runtime: true, Needs: "systree_enabled", Doc: "The QoS of $SYS messages."},
		{
			Key: "systree_retain", Type: TypeFlag, Default: off, Runtime: true, Needs: "systree_enabled",
			Doc: "Retain $SYS messages, so that new subscribers receive values immediately. If $SYS messages are retained, every node " +
				"replicates all of its $SYS values to the other nodes once per systree_interval.",
		},
		{
			Key: "systree_reg_view", Default: "vmq_reg_trie", Status: NoEffect, Reason: "the broker has a single routing index",
			Doc: "The routing table implementation that VerneMQ uses for $SYS messages.",
		},
		{Key: "prometheus_namespace", Default: "vernemq_", Doc: `The prefix of all metric names on /metrics. Use "" for no prefix.`},
		{
			Key: "graphite_enabled", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Push this node's metrics to Graphite, using its plaintext protocol over TCP. " +
				"Each underscore in a metric name becomes a dot, as in mqtt.publish.received.",
		},
		{Key: "graphite_host", Default: "localhost", Runtime: true, Needs: "graphite_enabled", Doc: "The host of the Graphite server."},
		{
			Key: "graphite_port", Type: TypeInt, Min: 1, Max: 65535, Default: "2003", Runtime: true, Needs: "graphite_enabled",
			Doc: "The port of Graphite's plaintext protocol.",
		},
		{
			Key: "graphite_interval", Type: TypeDuration, Form: "at least 100 ms, as a number of milliseconds or a duration such as 90s",
			check: checkInterval, Default: "20000", Runtime: true, Needs: "graphite_enabled",
			Doc: "How often metrics are pushed. Values that cannot be pushed are discarded.",
		},
		{
			Key: "graphite_connect_timeout", Type: TypeDuration, Form: "at least 100 ms, as a number of milliseconds or a duration such as 90s",
			check: checkInterval, Default: "5000", Runtime: true, Needs: "graphite_enabled",
			Doc: "The timeout for connecting to Graphite, and for writing one set of metrics.",
		},
		{
			Key: "graphite_reconnect_timeout", Type: TypeDuration, Form: "at least 100 ms, as a number of milliseconds or a duration such as 90s",
			check: checkInterval, Default: "15000", Runtime: true, Needs: "graphite_enabled",
			Doc: "How long to wait before reconnecting to Graphite after an error. The broker varies the wait randomly by up to 25 %. " +
				"The wait doubles with each failed attempt, up to eight times this value.",
		},
		{
			Key: "graphite_prefix", Runtime: true, Needs: "graphite_enabled",
			Doc: "The prefix of all metric paths. " +
				"If several nodes push to the same Graphite server, give each node its own prefix, so that their values are not mixed.",
		},
		{
			Key: "graphite_api_key", Secret: true, Runtime: true, Needs: "graphite_enabled",
			Doc: "The API key for a hosted Graphite service. The broker puts the key at the start of every metric path, before the prefix.",
		},
		{
			Key: "graphite_include_labels", Type: TypeFlag, Default: off, Runtime: true, Needs: "graphite_enabled",
			Doc: "In addition to the total of each metric, push one value for each combination of labels. " +
				"The labels are appended to the name, as in mqtt.puback.sent.mqtt_version_5.reason_code_success.",
		},
	}
}

func checkNodeName(v any) bool {
	name, host, ok := strings.Cut(v.(string), "@")
	return ok && name != "" && host != "" && !strings.ContainsAny(host, "@ /") && !strings.ContainsAny(name, " \t")
}

// checkSeeds returns false if an element cannot be the address of a node.
func checkSeeds(v any) bool {
	for seed := range strings.SplitSeq(v.(string), ",") {
		host := strings.TrimSpace(seed[strings.LastIndexByte(seed, '@')+1:])
		if host == "" || strings.ContainsAny(host, " \t/") {
			return false
		}
	}
	return true
}

// checkInterval rejects intervals so short that a periodic task would run constantly.
func checkInterval(v any) bool { return v.(time.Duration) >= 100*time.Millisecond }

// checkPause is like checkInterval, but also accepts 0, which disables the task.
func checkPause(v any) bool { return v.(time.Duration) == 0 || checkInterval(v) }

func checkTopicName(v any) bool {
	s := v.(string)
	return utf8.ValidString(s) && !strings.ContainsAny(s, "+#\x00") && len(s) <= 65535
}
