package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// Flags that every command in httpCommands may have, and those of lists.
const (
	commonFlags = "all all-nodes dry-run format help must-change node timeout wide yes"
	pagingFlags = "limit order-by page-token"
)

// httpCommands are the commands that a broker runs for its HTTP API, with their further keys and flags.
// The columns of lists are always allowed.
//
// These commands run inside the broker, with its files and its place in the network. So a command or flag
// belongs here only if it does nothing but call the admin API, which checks the role and writes the audit log.
var httpCommands = map[string]string{
	"acl add":             "access all-clients topic user",
	"acl check":           "access client-id mountpoint topic user",
	"acl delete":          "all-clients topic user",
	"acl show":            "user",
	"api-key add":         "expires key name role scope",
	"api-key create":      "expires name role scope",
	"api-key delete":      "key scope",
	"api-key show":        "scope",
	"audit show":          "caller failed limit method since",
	"ban add":             "address client-id for mountpoint reason user",
	"ban delete":          "address client-id mountpoint user",
	"ban show":            "",
	"bridge show":         "",
	"bridge start":        "name",
	"bridge stop":         "name",
	"clients kick":        "client-id mountpoint",
	"clients list":        pagingFlags,
	"clients show":        pagingFlags + " client-id",
	"cluster force-leave": "accept-risk summary-interval",
	"cluster join":        "discovery-node",
	"cluster leave":       "accept-risk cancel kill_sessions summary-interval",
	"cluster rebalance":   "rate redirect tolerance",
	"cluster remove":      "",
	"cluster show":        "check wait-ready",
	"cluster wait":        "members",
	"config diff":         "node-specific",
	"config reload":       "",
	"config reset":        "app global key local",
	"config show":         "app key",
	"describe":            "",
	"events":              "client-id follow for limit mountpoint since type user",
	"listener delete":     "address port",
	"listener restart":    "address port",
	"listener show":       "mqtt tls",
	"listener start": "address allow_anonymous_override allowed_protocol_versions auth_plugins authz_plugins buffer_sizes cafile " +
		"certfile ciphers config_fun config_mod crlfile depth eccs forward_connection_opts http http_modules keyfile " +
		"keypasswd max_connection_lifetime max_connections mountpoint nr_of_acceptors port proxy_protocol " +
		"proxy_protocol_use_cn_as_username proxy_xff_cn_header proxy_xff_support proxy_xff_trusted_intermediate " +
		"proxy_xff_use_cn_as_username psk_support pskfile require_certificate ssl tls_handshake_timeout tls_version " +
		"use_identity_as_username websocket",
	"listener stop":              "address kill_sessions port",
	"log level":                  "level logger",
	"log show":                   "",
	"log show config":            "",
	"losses show":                "by client-id limit mountpoint since",
	"metrics reset":              "",
	"metrics show":               "aggregate describe group label mqtt_version reason_code return_code sum with-descriptions",
	"node cordon":                "",
	"node drain":                 "rate redirect",
	"node ping":                  "",
	"node safe-to-stop":          "wait",
	"node start":                 "",
	"node status":                "",
	"node stop":                  "",
	"node uncordon":              "standalone",
	"node verify":                "",
	"plugin disable":             "arity function hook module name path",
	"plugin enable":              "arity function hook module name path",
	"plugin show":                "hook internal plugin",
	"queue purge":                "client-id mountpoint",
	"queue show":                 pagingFlags,
	"retain delete":              "mountpoint topic",
	"retain delete-expired":      "",
	"retain show":                pagingFlags + " rowtimeout",
	"routes list":                pagingFlags,
	"routes show":                pagingFlags + " topic",
	"script load":                "path",
	"script reload":              "path",
	"script show":                "",
	"script unload":              "path",
	"session disconnect":         "cleanup client-id mountpoint rate",
	"session delete":             "mountpoint offline-for rate",
	"session disconnect batch":   "cleanup count filter-client-ids mountpoint",
	"session disconnect clients": "cleanup client-ids mountpoint",
	"session inspect":            "client-id mountpoint",
	"session reauthorize":        "client-id mountpoint username",
	"session show":               pagingFlags + " rowtimeout",
	"session unsubscribe":        "client-id mountpoint plugin topic",
	"sessions list":              pagingFlags + " kind",
	"sessions show":              pagingFlags + " client-id",
	"set":                        "",
	"show":                       "",
	"status":                     "",
	"subscriptions add":          "client-id mountpoint qos topic",
	"subscriptions del":          "client-id mountpoint topic",
	"subscriptions list":         pagingFlags + " topic",
	"subscriptions show":         pagingFlags + " client-id",
	"tls check":                  "validity",
	"tls clear-pem-cache":        "",
	"tls show":                   "",
	"top":                        "interval limit once show",
	"topics list":                pagingFlags,
	"topics show":                pagingFlags + " topic",
	"trace client":               "client-id for mountpoint rate-interval rate-max trunc-payload",
	"trace stop_all":             "",
	"user delete":                "name",
	"user show":                  "name",
	"webhooks cache clear":       "client-id user",
	"webhooks cache show":        "reset",
	"webhooks deregister":        "endpoint hook",
	"webhooks register":          "base64payload endpoint hook no_payload response_timeout",
	"webhooks show":              "",
	"whoami":                     "",
}

// checkAllowedOverHTTP refuses a parsed command unless it is in httpCommands with all the flags that it was given.
func checkAllowedOverHTTP(cmd *cobra.Command) (err error) {
	if _, ok := httpCommands[pathOf(cmd)]; !ok && !command.IsGroup(cmd) { // a group only prints its help
		return refuseOverHTTP("this command")
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if !isFlagAllowedOverHTTP(cmd, f) {
			err = refuseOverHTTP("--" + f.Name)
		}
	})
	return err
}

func isFlagAllowedOverHTTP(cmd *cobra.Command, f *pflag.Flag) bool {
	return f.NoOptDefVal == kv.Column || slices.Contains(strings.Fields(commonFlags+" "+httpCommands[pathOf(cmd)]), f.Name)
}
