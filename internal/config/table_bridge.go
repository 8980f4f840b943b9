package config

import "slices"

// bridgeSettings returns the settings of bridges. All can be changed at run time; a changed bridge
// connects again.
func bridgeSettings() []Setting {
	out := []Setting{
		{Key: "vmq_bridge.clique_lead_line", Status: NoEffect, Reason: "the usage is built in", Doc: "Line in the usage of vmq-admin."},
		{Key: "vmq_bridge.registry_mfa", Status: NoEffect, Reason: "names an Erlang function", Doc: "Erlang function; VerneMQ removed it."},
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
	const stored = "what waits for the remote broker is always in the message store"
	rows := []Setting{
		{Key: "", Doc: "Remote broker of a " + bridgeType + " bridge, host:port. Each member of a cluster may have the same bridge: one of them runs it. " +
			"Removing a bridge deletes the messages that wait for it."},
		{Key: ".cleansession", Type: TypeFlag, Default: off, Doc: "The remote broker forgets the bridge when the connection ends, and with it what it had for the bridge."},
		{Key: ".client_id", Default: "auto", Doc: "Client id at the remote broker; auto is made of the cluster's id and the bridge's name."},
		{Key: ".mountpoint", Doc: "Mountpoint on this side."},
		{Key: ".keepalive_interval", Type: TypeDuration, Unit: Seconds, Default: "60", Doc: "Keepalive. A remote broker that has been silent for one and a half times as long is given up."},
		{Key: ".persistent_queue", Type: TypeFlag, Default: off, Status: NoEffect, Reason: stored, Doc: "Keep outgoing messages on disk."},
		{Key: ".queue_dir", Type: TypeDir, Status: NoEffect, Reason: stored, Doc: "Directory of that queue."},
		{Key: ".username", Doc: "User name at the remote broker."},
		{Key: ".password", Secret: true, Doc: "Password at the remote broker."},
		{Key: ".segment_size", Type: TypeBytes, Default: "4096", Status: NoEffect, Reason: stored, Doc: "Size of a segment of the queue on disk."},
		{Key: ".outgoing_batch_size", Type: TypeInt, Min: 1, Max: atLeast, Default: "100", Status: NoEffect, Reason: stored, Doc: "Messages that are taken from the queue at once."},
		{Key: ".topic.$topic_id", Doc: "Rule: PATTERN [out|in|both] [QOS] [retain] [LOCAL_PREFIX REMOTE_PREFIX]. Both prefixes or none; $empty is an empty one. A * at the end of the pattern stands for #."},
		{Key: ".restart_timeout", Type: TypeDuration, Unit: Seconds, Default: "10", Doc: "How long to wait before connecting again. Failures in a row make it up to 20 times longer."},
		{Key: ".try_private", Type: TypeFlag, Default: on, Doc: "Try the protocol levels for bridges first (MQTT 3), with which the remote broker sends nothing back."},
		{Key: ".mqtt_version", Type: TypeEnum, Words: []string{"3", "4", "5"}, Default: "3", Doc: "Protocol version: 3 is MQTT 3.1, 4 is 3.1.1."},
		{Key: ".max_outgoing_buffered_messages", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Doc: "Messages of QoS 1 and 2 that may wait for the remote broker, 0 is no limit. Those beyond it are dropped and counted as queue_full."},
		{Key: ".max_inflight_messages", Type: TypeInt, Min: 0, Max: 32767, Default: "0", Doc: "Unfinished messages of QoS 1 and 2 at the remote broker. " +
			"0 is 20 with MQTT 3 and the remote broker's Receive Maximum, up to 1000, with MQTT 5; it is half of that if a rule sends QoS 2."},
		{Key: ".max_message_rate", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Doc: "Messages per second to the remote broker, 0 is no limit. Further ones wait."},
		{Key: ".answer_timeout", Type: TypeDuration, Unit: Seconds, Min: 1000, Max: 3_600_000, Default: "10", Doc: "Time after which an unanswered PUBLISH or SUBSCRIBE " +
			"is sent again on a new connection. Each 8 KB on the way add a second."},
		{Key: ".max_attempts", Type: TypeInt, Min: 3, Max: 1000, Default: "5", Doc: "Attempts after which a message is dropped if the remote broker accepts others " +
			"but not this one; twice as many if it reports a quota. While it accepts none, all messages wait."},
		{Key: ".pubrel_queue_ratio", Type: TypePercent, Min: 0, Max: 100, Default: "0", Status: NoEffect, Reason: stored, Doc: "Share of the queue that is kept for PUBREL."},
		{Key: ".inet_version", Type: TypeEnum, Words: []string{"inet", "inet6"}, Default: "inet", Doc: "Address family."},
	}
	if bridgeType != "ssl" {
		return rows
	}
	psk := "TLS with pre-shared keys is not supported; use certificates"
	return slices.Concat(rows, []Setting{
		{Key: ".sni", Doc: "Host name in the remote certificate, if it is not that of the address."},
		{Key: ".alpn", Doc: "Application protocol to ask for in the TLS handshake, for services that offer MQTT on port 443."},
		{Key: ".cafile", Type: TypeFile, Doc: "Certificates of authorities; those of the operating system without it."},
		{Key: ".capath", Type: TypeFile, Doc: "Directory of certificates of authorities."},
		{Key: ".certfile", Type: TypeFile, Doc: "Client certificate."},
		{Key: ".keyfile", Type: TypeFile, Doc: "Key of the client certificate."},
		{Key: ".insecure", Type: TypeFlag, Default: off, Doc: "Do not check the remote certificate."},
		{Key: ".tls_version", Type: TypeEnum, Words: []string{"tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"}, Default: "tlsv1.2", Doc: "Lowest TLS version."},
		{Key: ".identity", Status: Refused, Reason: psk, Doc: "Identity for pre-shared keys."},
		{Key: ".psk", Secret: true, Status: Refused, Reason: psk, Doc: "Pre-shared key."},
		{Key: ".depth", Type: TypeInt, Min: 0, Max: 100, Default: "1", Doc: "Intermediate certificates that are accepted."},
		{Key: ".customize_hostname_check", Type: TypeEnum, Words: []string{"https"}, Default: "https", Status: NoEffect, Reason: "names are always checked as for https", Doc: "How host names are checked."},
	})
}
