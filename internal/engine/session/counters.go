package session

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Indexes of counters by protocol version. MQTT 3.1 and 3.1.1 share the label "4".
const (
	v4 = iota
	v5
	numVersions
)

// perVersion is a counter with the label mqtt_version.
type perVersion [numVersions]*metrics.Counter

// perReason is a counter with the label mqtt_version and, for MQTT 5 and CONNACK, one for the reason. Reasons without
// a label of their own share a counter.
type perReason [numVersions][256]*metrics.Counter

// inc counts one packet.
func (p *perReason) inc(version byte, r packet.Reason) {
	if version == packet.V5 {
		p[v5][r].Inc()
	} else {
		p[v4][r].Inc()
	}
}

// Labels of reason codes, as in VerneMQ.
var (
	reasonNames = map[packet.Reason]string{
		packet.Success: "success", packet.DisconnectWithWill: "disconnect_with_will_msg",
		packet.NoMatchingSubscribers:  "no_matching_subscribers",
		packet.ContinueAuthentication: "continue_authentication", packet.ReAuthenticate: "reauthenticate",
		packet.UnspecifiedError: "unspecified_error", packet.MalformedPacket: "malformed_packet",
		packet.ProtocolError: "protocol_error", packet.ImplementationSpecificError: "impl_specific_error",
		packet.UnsupportedProtocolVersion: "unsupported_protocol_version",
		packet.ClientIdentifierNotValid:   "client_identifier_not_valid",
		packet.BadUserNameOrPassword:      "bad_username_or_password", packet.NotAuthorized: "not_authorized",
		packet.ServerUnavailable: "server_unavailable", packet.ServerBusy: "server_busy", packet.Banned: "banned",
		packet.ServerShuttingDown: "server_shutting_down", packet.BadAuthenticationMethod: "bad_authentication_method",
		packet.KeepAliveTimeout: "keep_alive_timeout", packet.SessionTakenOver: "session_taken_over",
		packet.TopicFilterInvalid: "topic_filter_invalid", packet.TopicNameInvalid: "topic_name_invalid",
		packet.PacketIdentifierInUse: "packet_id_in_use", packet.PacketIdentifierNotFound: "packet_id_not_found",
		packet.ReceiveMaximumExceeded: "receive_max_exceeded", packet.TopicAliasInvalid: "topic_alias_invalid",
		packet.PacketTooLarge: "packet_too_large", packet.MessageRateTooHigh: "message_rate_too_high",
		packet.QuotaExceeded: "quota_exceeded", packet.AdministrativeAction: "administrative_action",
		packet.PayloadFormatInvalid: "payload_format_invalid", packet.RetainNotSupported: "retain_not_supported",
		packet.QoSNotSupported: "qos_not_supported", packet.UseAnotherServer: "use_another_server",
		packet.ServerMoved: "server_moved", packet.SharedSubNotSupported: "shared_subs_not_supported",
		packet.ConnectionRateExceeded: "connection_rate_exceeded", packet.MaximumConnectTime: "max_connect_time",
		packet.SubscriptionIDNotSupported: "subscription_ids_not_supported",
		packet.WildcardSubNotSupported:    "wildcard_subs_not_supported",
	}

	// authReasons are those of both directions, which VerneMQ lists for each.
	authReasons = []packet.Reason{packet.Success, packet.ContinueAuthentication, packet.ReAuthenticate}
	// connackV3 are VerneMQ's labels for the return codes 0 to 5.
	connackV3 = [...]string{
		"success", "unsupported_protocol_version", "client_identifier_not_valid", "server_unavailable",
		"bad_username_or_password", "not_authorized",
	}
	// legacyConnack are labels that VerneMQ lists and never counts.
	legacyConnack = [...]string{
		"accepted", "unacceptable_protocol", "identifier_rejected", "server_unavailable", "bad_credentials",
		"not_authorized",
	}
)

// counters are the metrics of all connections. New registers them, so that metrics show lists them
// from the start.
type counters struct {
	socketOpen, socketClose, socketCloseTimeout, socketError, bytesReceived, bytesSent *metrics.Counter
	tooLargeForClient, inboundInterrupted, inboundUnasked, authRounds                  *metrics.Counter
	connectsShed, refusedForMemory, pausedForMemory, overflowDelayed, overflowRefused  *metrics.Counter
	userThrottled, slowed, jobErrorsCut                                                *metrics.Counter

	connectReceived, publishReceived, subscribeReceived, unsubscribeReceived, pingreqReceived perVersion
	jobsToWorkers                                                                             *metrics.Counter
	publishSent, subackSent, unsubackSent, pingrespSent                                       perVersion
	publishAuthError, subscribeAuthError, invalidSize                                         perVersion
	publishError, subscribeError, unsubscribeError, keepaliveExpired                          perVersion
	invalidTopic, throttled, subscriptionsRefused, lifetimeExpired                            perVersion

	// received and sent count PUBACK to PUBCOMP, DISCONNECT, AUTH and CONNACK by packet type.
	received, sent [packet.TypeAuth + 1]*perReason
	invalidAcks    [packet.TypePubcomp + 1]perVersion // acknowledgements without a matching message in flight, by packet type
}

func versionLabel(v int) metrics.Label {
	return metrics.Label{Name: "mqtt_version", Value: string('4' + rune(v))}
}

func byVersion(r *metrics.Registry, name, help string) (p perVersion) {
	for v := range p {
		p[v] = r.Counter(name, help, versionLabel(v))
	}
	return p
}

func byReason(r *metrics.Registry, name, help string, reasons []packet.Reason, only5 bool) *perReason {
	p, all := &perReason{}, &metrics.Counter{}
	if !only5 {
		all = r.Counter(name, help, versionLabel(v4))
	}
	for _, reason := range reasons {
		text := reasonNames[reason]
		if reason == packet.NormalDisconnection && (name == "mqtt_disconnect_received" || name == "mqtt_disconnect_sent") {
			text = "normal_disconnect"
		}
		p[v5][reason] = r.Counter(name, help, versionLabel(v5), metrics.Label{Name: "reason_code", Value: text})
	}
	other := cmp.Or(p[v5][packet.UnspecifiedError], p[v5][packet.Success])
	for r := range p[v5] {
		p[v4][r], p[v5][r] = all, cmp.Or(p[v5][r], other)
	}
	return p
}

func (c *counters) register(r *metrics.Registry) {
	c.socketOpen = r.Counter("socket_open", "Connections accepted by the MQTT listeners.")
	c.socketClose = r.Counter("socket_close", "Connections to the MQTT listeners that have been closed.")
	c.socketCloseTimeout = r.Counter("socket_close_timeout", "Connections closed because the client did not send CONNECT in time.")
	c.socketError = r.Counter("socket_error", "Connections that ended with a network error.")
	c.bytesReceived = r.Counter("bytes_received", "Bytes read from clients.")
	c.bytesSent = r.Counter("bytes_sent", "Bytes written to clients.")
	c.tooLargeForClient = r.Counter("mqtt_publish_too_large_drop", "Messages not sent because they exceed the maximum packet size of the client.")
	c.inboundInterrupted = r.Counter("mqtt_publish_resumed", "Incoming QoS 2 messages whose routing was interrupted and later resumed.")
	c.inboundUnasked = r.Counter("mqtt_publish_unasked", "QoS 2 messages that a client resent after its session moved away from an "+
		"unreachable node. That node may already have routed them, so they wait until it has answered or its work is released.")

	c.authRounds = r.Counter("mqtt_auth_rounds_exceeded", "MQTT 5 enhanced authentications that the broker aborted because they took "+
		"more steps than authentication_max_rounds allows.")

	c.connectReceived = byVersion(r, "mqtt_connect_received", "CONNECT packets received from clients.")
	c.publishReceived = byVersion(r, "mqtt_publish_received", "PUBLISH packets received from clients.")
	c.subscribeReceived = byVersion(r, "mqtt_subscribe_received", "SUBSCRIBE packets received from clients.")
	c.unsubscribeReceived = byVersion(r, "mqtt_unsubscribe_received", "UNSUBSCRIBE packets received from clients.")
	c.pingreqReceived = byVersion(r, "mqtt_pingreq_received", "PINGREQ packets received from clients.")
	c.publishSent = byVersion(r, "mqtt_publish_sent", "PUBLISH packets sent to clients, including retransmissions.")
	c.jobsToWorkers = r.Counter("worker_jobs_sent", "Jobs given to sinks and to the workers of the admin API, including repeated attempts. "+
		"The metric mqtt_publish_sent does not count them.")
	c.subackSent = byVersion(r, "mqtt_suback_sent", "SUBACK packets sent to clients.")
	c.unsubackSent = byVersion(r, "mqtt_unsuback_sent", "UNSUBACK packets sent to clients.")
	c.pingrespSent = byVersion(r, "mqtt_pingresp_sent", "PINGRESP packets sent to clients.")
	c.publishAuthError = byVersion(r, "mqtt_publish_auth_error", "PUBLISH packets and will messages that were refused because the "+
		"client was not authorized.")
	c.subscribeAuthError = byVersion(r, "mqtt_subscribe_auth_error", "SUBSCRIBE packets that were not authorized.")
	c.invalidSize = byVersion(r, "mqtt_invalid_msg_size_error", "Packets refused because they exceed max_message_size.")
	c.invalidAcks[packet.TypePuback] = byVersion(r, "mqtt_puback_invalid_error", "PUBACK packets whose packet identifier matches no message in flight.")
	c.invalidAcks[packet.TypePubrec][v4] = r.Counter("mqtt_pubrec_invalid_error", "PUBREC packets whose packet identifier matches no message in flight.",
		versionLabel(v4))
	c.invalidAcks[packet.TypePubrec][v5] = &metrics.Counter{} // not a metric, since MQTT 5 answers such a PUBREC with a reason code
	c.invalidAcks[packet.TypePubcomp] = byVersion(r, "mqtt_pubcomp_invalid_error", "PUBCOMP packets whose packet identifier matches no message in flight.")
	c.publishError = byVersion(r, "mqtt_publish_error", "PUBLISH packets refused because the cluster was not ready.")
	c.subscribeError = byVersion(r, "mqtt_subscribe_error", "SUBSCRIBE packets for which at least one subscription could not be added.")
	c.unsubscribeError = byVersion(r, "mqtt_unsubscribe_error", "UNSUBSCRIBE packets that failed.")
	c.keepaliveExpired = byVersion(r, "client_keepalive_expired", "Connections closed because the client was silent for 1.5 times its keep-alive.")
	c.invalidTopic = byVersion(r, "mqtt_invalid_topic_error", "Packets refused because a topic or topic filter is invalid, or has "+
		"more levels than topic_max_depth allows.")
	c.userThrottled = r.Counter("mqtt_publish_throttled_user", "Number of times that the broker paused reading from a client because "+
		"of max_message_rate_per_user.")
	c.connectsShed = r.Counter("mqtt_connect_shed", "Waiting CONNECT packets that were refused because of max_connect_wait, "+
		"or whose clients closed the connection.")
	c.overflowDelayed = r.Counter("overflow_delayed", "PUBLISH packets that had to wait because a shared group or a queue was full.")
	c.overflowRefused = r.Counter("overflow_refused", "PUBLISH packets that were refused because a shared group or a queue stayed full for overflow_wait.")
	c.refusedForMemory = r.Counter("memory_refusals", "CONNECT and PUBLISH packets that were refused because memory_budget was used up.")
	c.pausedForMemory = r.Counter("memory_read_pauses", "Number of times that the broker paused reading from a publisher, because incoming "+
		"messages had reached their share of memory_budget.")
	c.slowed = r.Counter("mqtt_connect_slowed", "Number of times that the broker delayed a CONNECT because of max_connect_rate.")
	c.jobErrorsCut = r.Counter("mqtt_job_errors_cut", "Error texts of MQTT workers that were cut because they exceeded max_job_error_size.")
	c.throttled = byVersion(r, "mqtt_publish_throttled", "Number of times that the broker paused reading from a client because of max_message_rate.")
	c.subscriptionsRefused = byVersion(r, "mqtt_subscribe_quota_exceeded", "Subscriptions refused because the client had reached "+
		"max_subscriptions_per_client, or because they did not fit into memory_budget.")
	c.lifetimeExpired = byVersion(r, "client_lifetime_expired", "Connections closed because of max_connection_lifetime.")
	c.registerReasons(r)
}

func (c *counters) registerReasons(r *metrics.Registry) {
	for _, kind := range []packet.Type{
		packet.TypePuback, packet.TypePubrec, packet.TypePubrel, packet.TypePubcomp, packet.TypeDisconnect, packet.TypeAuth,
	} {
		in, out := packet.Reasons(kind, false), packet.Reasons(kind, true)
		switch kind {
		case packet.TypeAuth:
			in, out = authReasons, authReasons
		case packet.TypeDisconnect: // VerneMQ has no label for this one
			out = slices.DeleteFunc(out, func(r packet.Reason) bool { return r == packet.BadAuthenticationMethod })
		default:
		}
		name, text := "mqtt_"+strings.ToLower(kind.String()), kind.String()+" packets "
		c.received[kind] = byReason(r, name+"_received", text+"received from clients.", in, kind == packet.TypeAuth)
		c.sent[kind] = byReason(r, name+"_sent", text+"sent to clients.", out, kind == packet.TypeAuth || kind == packet.TypeDisconnect)
	}
	connack := byReason(r, "mqtt_connack_sent", "CONNACK packets sent to clients.", packet.Reasons(packet.TypeConnack, true), true)
	for reason := range connack[v4] {
		connack[v4][reason] = r.Counter("mqtt_connack_sent", "CONNACK packets sent to clients.", versionLabel(v4),
			metrics.Label{Name: "return_code", Value: connackV3[packet.ConnackV3(packet.Reason(reason))]})
	}
	c.sent[packet.TypeConnack] = connack
	for _, text := range legacyConnack {
		r.Counter("mqtt_connack_"+text+"_sent", "Always 0. Use mqtt_connack_sent to count CONNACK packets.", versionLabel(v4))
	}
	r.Counter("client_expired", "Always 0. This metric exists only for compatibility with existing dashboards.")
}
