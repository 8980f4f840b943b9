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
		{Key: "$name.hook", Type: TypeEnum, Words: hooks, Doc: "Hook that calls the endpoint. Clients of MQTT 5 have hooks of their own, which end in _m5. Several names may have one URL; endpoints of one hook are called in the order of their names."},
		{Key: "$name.endpoint", Form: "http://host:port/path or https://…", check: checkEndpoint, Doc: "URL that is called. It may have user:password@ and a query."},
		{Key: "$name.base64encode", Type: TypeFlag, Words: bools, Default: on, Doc: "Payloads are in base64, in both directions."},
		{Key: "$name.no_payload", Type: TypeFlag, Words: bools, Default: off, Doc: "Leave the payload out of auth_on_publish."},
		{Key: "$name.response_timeout", Type: TypeDuration, Min: 1, Max: 86_400_000, Default: "5000", Doc: "How long the endpoint may take, from connecting to the end of its answer."},
		{Key: "clique_lead_line", Status: NoEffect, Reason: "mqadmin has a help page for each command", Doc: "Line in the usage of vmq-admin."},
		{Key: "pool_max_connections", Type: TypeInt, Min: 1, Max: atLeast, Default: "100", Runtime: true, Doc: "Connections to one host. Requests beyond wait for one to be free, within their response_timeout."},
		{Key: "pool_timeout", Type: TypeDuration, Default: "60000", Runtime: true, Doc: "How long an idle connection is kept."},
		{Key: "cafile", Type: TypeFile, Runtime: true, Doc: "Certificates of the authorities of https endpoints, instead of those of the operating system."},
		{Key: "tls_version", Type: TypeEnum, Words: []string{"tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"}, Default: "tlsv1.2", Runtime: true, Doc: "Lowest TLS version towards endpoints."},
		{Key: "verify_peer", Type: TypeFlag, Default: on, Runtime: true, Doc: "Check the certificates of endpoints. off lets anybody on the way answer in their place."},
		{Key: "depth", Type: TypeInt, Min: 0, Max: 1000, Default: "100", Runtime: true, Doc: "Intermediate certificates that are accepted."},
		{Key: "certfile", Type: TypeFile, Runtime: true, Doc: "Client certificate, for endpoints that want one; keyfile has its key, or the file has both."},
		{Key: "use_crls", Type: TypeFlag, Words: bools, Default: on, Doc: "Refuse endpoints whose certificate its authority has revoked, and those whose list of revoked certificates cannot be had. A certificate that names no list is accepted."},
		{Key: "keyfile", Type: TypeFile, Runtime: true, Doc: "Key of the client certificate."},
		{Key: "keyfile_password", Secret: true, Doc: "Passphrase of that key."},
		{Key: "max_response_size", Type: TypeBytes, Default: "4MB", Runtime: true, Doc: "Largest answer that is read; a larger one is a failure of the endpoint."},
		{Key: "cache_size", Type: TypeInt, Min: 0, Max: atLeast, Default: "500000", Runtime: true, Doc: "How many answers with Cache-Control: max-age are remembered, at some 300 bytes each; beyond, those that were not used for longest are forgotten. 0 remembers none."},
		{Key: "max_failures", Type: TypeInt, Min: 0, Max: atLeast, Default: "5", Runtime: true, Doc: "An endpoint that has been away or silent so many times in a row is tried only each retry_interval, until it answers: clients that need it are refused at once, not after response_timeout. 0 always calls it."},
		{Key: "retry_interval", Type: TypeDuration, Min: 10, Max: 60_000, Default: "250", Runtime: true, Doc: "How often an endpoint that is away is tried."},
		{Key: "outage_timeout", Type: TypeDuration, Default: "8000", Runtime: true, Doc: "Messages and subscriptions of connected clients wait so long for an endpoint that is away, counted from its first failure, before they are refused: nobody loses the connection because an endpoint is started again."},
		{Key: "max_notifications", Type: TypeInt, Min: 1, Max: atLeast, Default: "100000", Runtime: true, Doc: "How many calls whose answer nobody needs (on_publish, on_client_gone, …) may wait for endpoints; beyond, they are dropped and counted in webhooks_notifications_dropped."},
		{Key: "max_notification_bytes", Type: TypeBytes, Default: "64MB", Runtime: true, Doc: "The same for the bytes in them."},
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

// webhooks refuses endpoints of which a half is missing.
func (b *builder) webhooks() {
	if !b.c.on("plugins.vmq_webhooks") {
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
				b.c.entries[prefix+half] = &entry{key: prefix + half, set: e.set, bad: true} // said once
			}
		}
	}
}
