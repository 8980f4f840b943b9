package config

import "slices"

// bridgeSettings returns the settings of bridges. All can be changed at run time; a changed bridge
// connects again.
func bridgeSettings() []Setting {
	out := []Setting{
		{
			Key: "vmq_bridge.clique_lead_line", Status: NoEffect, Reason: "the help text of mqadmin is built in",
			Doc: "A line in the help text of vmq-admin.",
		},
		{Key: "vmq_bridge.registry_mfa", Status: NoEffect, Reason: "it refers to an Erlang function", Doc: "An Erlang function. " +
			"VerneMQ has removed this setting."},
	}
	for _, t := range []string{"tcp", "ssl"} {
		for _, s := range bridgeOptions(t) {
			s.Key = "vmq_bridge." + t + ".$name" + s.Key
			s.Needs, s.Runtime = "plugins.vmq_bridge", s.Status == Works
			out = append(out, s)
		}
	}
	return out
}

func bridgeOptions(bridgeType string) []Setting {
	const stored = "messages for the remote broker are always queued in the message store"
	rows := []Setting{
		{Key: "", Doc: "The address (host:port) of the remote broker for this bridge of type `" + bridgeType + "`. " +
			"You can configure the same bridge on all nodes of a cluster, and only one node at a time runs the bridge. " +
			"Removing a bridge deletes its queued messages."},
		{
			Key: ".cleansession", Type: TypeFlag, Default: off,
			Doc: "Connect with a clean session. With a clean session, the remote broker discards the bridge's subscriptions and " +
				"queued messages when the connection ends.",
		},
		{
			Key: ".client_id", Default: "auto",
			Doc: "The client id that the bridge uses on the remote broker. " +
				"With the value `auto`, the client id is derived from the cluster id and the name of the bridge.",
		},
		{Key: ".mountpoint", Doc: "The mountpoint that the bridge uses on this broker."},
		{
			Key: ".keepalive_interval", Type: TypeDuration, Unit: Seconds, Default: "60",
			Doc: "The keep-alive interval. The bridge reconnects if the remote broker sends nothing for 1.5 times this interval.",
		},
		{Key: ".persistent_queue", Type: TypeFlag, Default: off, Status: NoEffect, Reason: stored, Doc: "Keep outgoing messages on disk."},
		{Key: ".queue_dir", Type: TypeDir, Status: NoEffect, Reason: stored, Doc: "The directory in which VerneMQ stores the bridge's outgoing messages."},
		{Key: ".username", Doc: "The user name for the remote broker."},
		{Key: ".password", Secret: true, Doc: "The password for the remote broker."},
		{Key: ".segment_size", Type: TypeBytes, Default: "4096", Status: NoEffect, Reason: stored, Doc: "The size of one segment of " +
			"VerneMQ's on-disk bridge queue."},
		{
			Key: ".outgoing_batch_size", Type: TypeInt, Min: 1, Max: atLeast, Default: "100", Status: NoEffect, Reason: stored,
			Doc: "How many messages VerneMQ takes from the bridge queue at once.",
		},
		{
			Key: ".topic.$topic_id",
			Doc: "A forwarding rule: PATTERN [out|in|both] [QOS] [retain] [LOCAL_PREFIX REMOTE_PREFIX]. " +
				"Without QOS, each message keeps its own. Specify both LOCAL_PREFIX and REMOTE_PREFIX, or omit both. Write $empty for an empty prefix. " +
				"An asterisk (*) at the end of the pattern is treated as the MQTT wildcard #.",
		},
		{
			Key: ".restart_timeout", Type: TypeDuration, Unit: Seconds, Default: "10",
			Doc: "How long to wait before reconnecting. The wait grows with consecutive failures, up to 20 times this value.",
		},
		{
			Key: ".try_private", Type: TypeFlag, Default: on,
			Doc: "Try the bridge variant of the MQTT protocol first when connecting. This setting applies only to MQTT 3. " +
				"The bridge variant tells the remote broker not to send the bridge's own messages back.",
		},
		{
			Key: ".mqtt_version", Type: TypeEnum, Words: []string{"3", "4", "5"}, Default: "5",
			Doc: "The MQTT version that the bridge tries first: 3 is MQTT 3.1, 4 is MQTT 3.1.1, and 5 is MQTT 5.",
		},
		{
			Key: ".max_outgoing_buffered_messages", Type: TypeInt, Min: 0, Max: atLeast, Default: "0",
			Doc: "The maximum number of QoS 1 and 2 messages queued for the remote broker; 0 means no limit. " +
				"Further messages are dropped and counted as queue_full.",
		},
		{
			Key: ".max_inflight_messages", Type: TypeInt, Min: 0, Max: 32767, Default: "0",
			Doc: "The maximum number of QoS 1 and 2 messages in flight to the remote broker. " +
				"With the value 0, the bridge chooses the limit automatically. The automatic limit is 20 for MQTT 3. " +
				"For MQTT 5, the automatic limit is the remote broker's Receive Maximum, but at most 1000. " +
				"If any rule of the bridge forwards messages with QoS 2, the automatic limit is halved.",
		},
		{
			Key: ".max_message_rate", Type: TypeInt, Min: 0, Max: atLeast, Default: "0",
			Doc: "The maximum number of messages per second sent to the remote broker; 0 means no limit. Further messages wait in the queue.",
		},
		{
			Key: ".answer_timeout", Type: TypeDuration, Unit: Seconds, Min: 1000, Max: 3_600_000, Default: "10",
			Doc: "How long the bridge waits for a response to PUBLISH or SUBSCRIBE before it reconnects and sends the packet again. " +
				"The bridge waits one extra second for every 8 KB of unacknowledged messages.",
		},
		{
			Key: ".max_attempts", Type: TypeInt, Min: 3, Max: 1000, Default: "5",
			Doc: "How many times the bridge tries to send a message that the remote broker refuses. " +
				"After the last attempt, the bridge sets the message aside in its queue. " +
				"If the remote broker reports an exceeded quota, the bridge makes twice as many attempts. " +
				"The bridge sets a message aside only if the remote broker is accepting other messages.",
		},
		{
			Key: ".pubrel_queue_ratio", Type: TypePercent, Min: 0, Max: 100, Default: "0", Status: NoEffect, Reason: stored,
			Doc: "The share of VerneMQ's bridge queue that is reserved for PUBREL packets.",
		},
		{Key: ".inet_version", Type: TypeEnum, Words: []string{"inet", "inet6"}, Default: "inet", Doc: "Whether to connect over IPv4 (inet) or IPv6 (inet6)."},
	}
	if bridgeType != "ssl" {
		return rows
	}
	psk := "TLS with pre-shared keys is not supported; use certificates"
	return slices.Concat(rows, []Setting{
		{Key: ".sni", Doc: "The host name expected in the remote broker's certificate. " +
			"Set this name if it differs from the host in the bridge's address."},
		{Key: ".alpn", Doc: "The application protocol (ALPN) to request in the TLS handshake, for services that offer MQTT on port 443."},
		{
			Key: ".cafile", Type: TypeFile,
			Doc: "The CA certificates that verify the remote broker. By default, the operating system's CA certificates are used.",
		},
		{Key: ".capath", Type: TypeFile, Doc: "A directory with CA certificates that verify the remote broker."},
		{Key: ".certfile", Type: TypeFile, Doc: "The client certificate that this broker presents to the server."},
		{Key: ".keyfile", Type: TypeFile, Doc: "The private key of the client certificate."},
		{Key: ".insecure", Type: TypeFlag, Default: off, Doc: "Do not verify the remote broker's certificate."},
		{Key: ".tls_version", Type: TypeEnum, Words: []string{"tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"}, Default: "tlsv1.2", Doc: "The minimum TLS version."},
		{Key: ".identity", Status: Refused, Reason: psk, Doc: "Identity for pre-shared keys."},
		{Key: ".psk", Secret: true, Status: Refused, Reason: psk, Doc: "Pre-shared key."},
		{
			Key: ".depth", Type: TypeInt, Min: 0, Max: 100, Default: "1",
			Doc: "The maximum number of intermediate certificates in the server's certificate chain.",
		},
		{
			Key: ".customize_hostname_check", Type: TypeEnum, Words: []string{"https"}, Default: "https", Status: NoEffect,
			Reason: "host names are always verified as for HTTPS",
			Doc:    "How host names are checked.",
		},
	})
}
