package config

import (
	"slices"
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
