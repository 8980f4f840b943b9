package config

import (
	"maps"
	"net/url"
	"strings"
)

func webhookSettings() []Setting {
	hooks := strings.Fields("auth_on_register auth_on_publish auth_on_subscribe on_register on_publish on_subscribe on_unsubscribe " +
		"on_deliver on_offline_message on_client_wakeup on_client_offline on_client_gone on_session_expired " +
		"auth_on_register_m5 auth_on_publish_m5 auth_on_subscribe_m5 on_register_m5 on_publish_m5 on_subscribe_m5 " +
		"on_unsubscribe_m5 on_deliver_m5 on_auth_m5")
	bools := []string{"true", "false"}
	rows := []Setting{
		{
			Key: "$name.hook", Type: TypeEnum, Words: hooks,
			Doc: "The hook (broker event) for which the broker calls this endpoint. MQTT 5 clients use separate hooks, whose names end in _m5. " +
				"Several webhooks can share one URL. " +
				"Webhooks for the same hook are called in the order of their names.",
		},
		{
			Key: "$name.endpoint", Form: "http://host:port/path or https://…", check: checkEndpoint,
			Doc: "The URL of the endpoint. The URL may contain a user name and password (user:password@) and a query string.",
		},
		{Key: "$name.base64encode", Type: TypeFlag, Words: bools, Default: on, Doc: "Encode payloads in base64, in both requests and responses."},
		{Key: "$name.no_payload", Type: TypeFlag, Words: bools, Default: off, Doc: "Omit the payload from auth_on_publish requests."},
		{
			Key: "$name.response_timeout", Type: TypeDuration, Min: 1, Max: 86_400_000, Default: "5000",
			Doc: "The time limit for a call to the endpoint, from connecting to the end of the response.",
		},
		{Key: "clique_lead_line", Status: NoEffect, Reason: "mqadmin has a help page for each command", Doc: "A line in the help text of vmq-admin."},
		{
			Key: "pool_max_connections", Type: TypeInt, Min: 1, Max: atLeast, Default: "100", Runtime: true,
			Doc: "The maximum number of connections to one host. Further requests wait for a free connection until their response_timeout expires.",
		},
		{Key: "pool_timeout", Type: TypeDuration, Default: "60000", Runtime: true, Doc: "How long an idle connection to an endpoint is kept open."},
		{
			Key: "cafile", Type: TypeFile, Runtime: true,
			Doc: "The CA certificates that verify HTTPS endpoints. By default, the operating system's CA certificates are used.",
		},
		{
			Key: "tls_version", Type: TypeEnum, Words: []string{"tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"}, Default: "tlsv1.2", Runtime: true,
			Doc: "The minimum TLS version for connections to endpoints.",
		},
		{
			Key: "verify_peer", Type: TypeFlag, Default: on, Runtime: true,
			Doc: "Verify the certificates of endpoints. If verification is off, an attacker on the network path can impersonate an endpoint.",
		},
		{
			Key: "depth", Type: TypeInt, Min: 0, Max: 1000, Default: "100", Runtime: true,
			Doc: "The maximum number of intermediate certificates in the server's certificate chain.",
		},
		{
			Key: "certfile", Type: TypeFile, Runtime: true,
			Doc: "The client certificate for endpoints that require one. The private key can be in the same file as the certificate, or in keyfile.",
		},
		{
			Key: "use_crls", Type: TypeFlag, Words: bools, Default: on,
			Doc: "Refuse an endpoint if its certificate is revoked, or if the certificate revocation list (CRL) cannot be fetched. " +
				"A certificate that does not refer to a CRL is accepted.",
		},
		{Key: "keyfile", Type: TypeFile, Runtime: true, Doc: "The private key of the client certificate."},
		{Key: "keyfile_password", Secret: true, Doc: "The passphrase of the private key in keyfile."},
		{
			Key: "max_response_size", Type: TypeBytes, Default: "4MB", Runtime: true,
			Doc: "The maximum size of a response. A larger response counts as a failure of the endpoint.",
		},
		{
			Key: "cache_size", Type: TypeInt, Min: 0, Max: atLeast, Default: "500000", Runtime: true,
			Doc: "The maximum number of cached responses; 0 disables the cache. " +
				"The broker caches a response if it has the header Cache-Control: max-age. Each cached response uses about 300 bytes. " +
				"When the cache is full, the least recently used entries are evicted.",
		},
		{
			Key: "max_failures", Type: TypeInt, Min: 0, Max: atLeast, Default: "5", Runtime: true,
			Doc: "The number of consecutive connection failures or timeouts after which an endpoint is considered down. " +
				"While an endpoint is down, the broker calls it only once per retry_interval. " +
				"While an endpoint is down, clients that need it are refused immediately, without waiting for response_timeout. " +
				"With the value 0, an endpoint is never considered down.",
		},
		{
			Key: "retry_interval", Type: TypeDuration, Min: 10, Max: 60_000, Default: "250", Runtime: true,
			Doc: "How often the broker retries an endpoint that is down.",
		},
		{
			Key: "outage_timeout", Type: TypeDuration, Default: "8000", Runtime: true,
			Doc: "How long the broker holds the PUBLISH and SUBSCRIBE requests of connected clients while an endpoint is down. " +
				"If the endpoint is still down after this time, the broker refuses the held requests. " +
				"The time is counted from the endpoint's first failure. " +
				"Holding the requests keeps clients connected while an endpoint restarts.",
		},
		{
			Key: "max_notifications", Type: TypeInt, Min: 1, Max: atLeast, Default: "100000", Runtime: true,
			Doc: "The maximum number of queued notifications. " +
				"A notification is a webhook call that needs no response, such as on_publish and on_client_gone. " +
				"Further notifications are dropped and counted in webhooks_notifications_dropped.",
		},
		{
			Key: "max_notification_bytes", Type: TypeBytes, Default: "64MB", Runtime: true,
			Doc: "The maximum total size of the queued notifications (see max_notifications).",
		},
	}
	for i := range rows {
		rows[i].Key, rows[i].Needs = "vmq_webhooks."+rows[i].Key, "plugins.vmq_webhooks"
	}
	return rows
}

func checkEndpoint(v any) bool {
	u, err := url.Parse(v.(string))
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}

// checkWebhooks reports a webhook that lacks its hook or its endpoint.
func (b *builder) checkWebhooks() {
	if !b.c.isOn("plugins.vmq_webhooks") {
		return
	}
	for _, key := range sorted(maps.Keys(b.c.entries)) {
		e := b.c.entries[key]
		if !strings.HasPrefix(e.set.Key, "vmq_webhooks.$name.") {
			continue
		}
		prefix := key[:strings.LastIndex(key, ".")+1]
		for _, half := range []string{"hook", "endpoint"} {
			if b.c.entries[prefix+half] == nil {
				b.report.add(e.at, "%s needs %s", key, prefix+half)
				b.c.entries[prefix+half] = &entry{key: prefix + half, set: e.set, bad: true} // so that it is reported once
			}
		}
	}
}
