package config

import "slices"

// bridgeSettings returns the settings of bridges. All can be changed at run time; a changed bridge
// connects again.
func bridgeSettings() []Setting {
	out := []Setting{
		{Key: "vmq_bridge.clique_lead_line", Status: NoEffect, Reason: "the usage is built in", Doc: "Line in the usage of vmq-admin."},
		{Key: "vmq_bridge.registry_mfa", Status: NoEffect, Reason: "it refers to an Erlang function", Doc: "Erlang function; VerneMQ removed it."},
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
		{Key: "", Doc: "The address (host:port) of the remote broker for this " + bridgeType + " bridge. All nodes of a cluster can have the same bridge " +
			"configured; one of them runs it. " +
			"Removing a bridge deletes its queued messages."},
		{
			Key: ".cleansession", Type: TypeFlag, Default: off,
			Doc: "Connect with a clean session. The remote broker then discards the bridge's subscriptions and queued messages when the connection ends.",
		},
		{
			Key: ".client_id", Default: "auto",
			Doc: "The client id at the remote broker. With auto, it is derived from the cluster id and the name of the bridge.",
		},
		{Key: ".mountpoint", Doc: "The mountpoint that the bridge uses on this broker."},
		{
			Key: ".keepalive_interval", Type: TypeDuration, Unit: Seconds, Default: "60",
			Doc: "The keep-alive interval. The bridge reconnects if the remote broker sends nothing for 1.5 times this interval.",
		},
		{Key: ".persistent_queue", Type: TypeFlag, Default: off, Status: NoEffect, Reason: stored, Doc: "Keep outgoing messages on disk."},
		{Key: ".queue_dir", Type: TypeDir, Status: NoEffect, Reason: stored, Doc: "Directory of that queue."},
		{Key: ".username", Doc: "The user name for the remote broker."},
		{Key: ".password", Secret: true, Doc: "The password for the remote broker."},
		{Key: ".segment_size", Type: TypeBytes, Default: "4096", Status: NoEffect, Reason: stored, Doc: "Size of a segment of the queue on disk."},
		{
			Key: ".outgoing_batch_size", Type: TypeInt, Min: 1, Max: atLeast, Default: "100", Status: NoEffect, Reason: stored,
			Doc: "Messages that are taken from the queue at once.",
		},
		{
			Key: ".topic.$topic_id",
			Doc: "A forwarding rule: PATTERN [out|in|both] [QOS] [retain] [LOCAL_PREFIX REMOTE_PREFIX]. " +
				"Give both prefixes or neither, and write $empty for an empty prefix. A * at the end of the pattern means #.",
		},
		{
			Key: ".restart_timeout", Type: TypeDuration, Unit: Seconds, Default: "10",
			Doc: "How long to wait before reconnecting. The wait grows with consecutive failures, up to 20 times this value.",
		},
		{
			Key: ".try_private", Type: TypeFlag, Default: on,
			Doc: "With MQTT 3, first try the protocol levels for bridges, which tell the remote broker not to send the bridge's own messages back.",
		},
		{
			Key: ".mqtt_version", Type: TypeEnum, Words: []string{"3", "4", "5"}, Default: "3",
			Doc: "The MQTT version: 3 is MQTT 3.1, 4 is MQTT 3.1.1, and 5 is MQTT 5.",
		},
		{
			Key: ".max_outgoing_buffered_messages", Type: TypeInt, Min: 0, Max: atLeast, Default: "0",
			Doc: "The maximum number of QoS 1 and 2 messages queued for the remote broker; 0 means no limit. " +
				"Further messages are dropped and counted as queue_full.",
		},
		{
			Key: ".max_inflight_messages", Type: TypeInt, Min: 0, Max: 32767, Default: "0",
			Doc: "The maximum number of QoS 1 and 2 messages in flight to the remote broker. With 0, the bridge uses 20 for MQTT 3, and the remote " +
				"broker's Receive Maximum (at most 1000) for MQTT 5. The bridge halves this automatic value if one of its rules " +
				"forwards messages with QoS 2.",
		},
		{
			Key: ".max_message_rate", Type: TypeInt, Min: 0, Max: atLeast, Default: "0",
			Doc: "The maximum number of messages per second sent to the remote broker; 0 means no limit. Further messages wait in the queue.",
		},
		{
			Key: ".answer_timeout", Type: TypeDuration, Unit: Seconds, Min: 1000, Max: 3_600_000, Default: "10",
			Doc: "How long the bridge waits for a response to PUBLISH or SUBSCRIBE before it reconnects and sends the packet again. " +
				"One second is added for every 8 KB in flight.",
		},
		{
			Key: ".max_attempts", Type: TypeInt, Min: 3, Max: 1000, Default: "5",
			Doc: "The number of attempts after which the bridge drops a message, if the remote broker accepts other messages but not this one. " +
				"The number is doubled if the remote broker reports an exceeded quota. Nothing is dropped while the remote broker " +
				"accepts no messages at all.",
		},
		{
			Key: ".pubrel_queue_ratio", Type: TypePercent, Min: 0, Max: 100, Default: "0", Status: NoEffect, Reason: stored,
			Doc: "Share of the queue that is kept for PUBREL.",
		},
		{Key: ".inet_version", Type: TypeEnum, Words: []string{"inet", "inet6"}, Default: "inet", Doc: "Whether to connect over IPv4 (inet) or IPv6 (inet6)."},
	}
	if bridgeType != "ssl" {
		return rows
	}
	psk := "TLS with pre-shared keys is not supported; use certificates"
	return slices.Concat(rows, []Setting{
		{Key: ".sni", Doc: "The host name expected in the remote broker's certificate, if it differs from the host in the address."},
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
