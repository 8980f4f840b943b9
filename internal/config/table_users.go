package config

import (
	"math"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ClientIDPattern is the key of the setting that limits the client ids of all users.
const ClientIDPattern = "client_id_pattern"

// ReserveSessions is the key of the setting that reserves each session for its user.
const ReserveSessions = "reserve_sessions"

const quotaScope = "`mqadmin user set` overrides the value for one user. Clients without a user name have no quota. Set it for all nodes."

// userSettings are the settings of the users and ACL rules that the cluster stores.
func userSettings() []Setting {
	return []Setting{
		{
			Key: "plugins.vmq_users", Type: TypeFlag, Default: on,
			Doc: "Authenticate and authorize clients with the users and ACL rules that the cluster stores. " +
				"Manage the users with `mqadmin user` and the rules with `mqadmin acl`. " +
				"The plugin has no effect while the cluster has no users and no rules.",
		},
		{
			Key: "vmq_users.allow_stale", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Let users that are stored in the cluster log in even when this node's copy of the user list may be out of date. " +
				"The copy may be out of date if the node cannot reach a majority of the cluster, or is still catching up. " +
				"A node with an outdated copy may accept a deleted user or an old password. " +
				"During a netsplit, clients can log in only if allow_register_during_netsplit is also on. " +
				"Unless you set it, a cluster of two nodes with allow_register_during_netsplit = on behaves as if it were on.",
		},
		{
			Key: ReserveSessions, Type: TypeFlag, Default: on, Runtime: true, Connect: true,
			Doc: "Refuse a client if another user has a session with its client id, whether that session is online or offline. " +
				"The id is free again when the session ends, expires or is deleted. Only a user name that the broker has checked reserves a session. " +
				"A node applies the setting to the clients that connect to it, so set it for all nodes.",
		},
		{
			Key: ClientIDPattern, Form: "text in which %u is the only placeholder and * the only wildcard", check: checkClientIDPattern, Runtime: true,
			Doc: "Refuse a client unless its id matches this pattern, such as `%u:*`. In the pattern, `%u` stands for the user name and `*` for any text. " +
				"It applies to users of all plugins, tokens and certificates, except for stored users with a pattern of their own. " +
				"Connected clients stay connected. Set it for all nodes.",
		},
		{
			Key: "user_quota.max_connections", Type: TypeInt, Min: 0, Max: math.MaxInt32, Default: "0", Runtime: true,
			Doc: "The maximum number of clients that one user may have connected to the whole cluster; 0 means no limit. " +
				"Further clients are refused with reason code 0x97 (MQTT 3: server unavailable). " + quotaScope,
		},
		{
			Key: "user_quota.max_stored_bytes", Type: TypeBytes, Default: "0", Runtime: true,
			Doc: "The approximate maximum size of the messages that wait for the durable sessions of one user on each node; 0 means no limit. " +
				"Beyond it, the user's longest queues are full, and queue_overflow applies. The node compares the sizes about once a second. " +
				"Jobs that wait in groups, and clients without a user name, do not count.",
		},
		{
			Key: "user_quota.max_sessions", Type: TypeInt, Min: 0, Max: math.MaxInt32, Default: "0", Runtime: true,
			Doc: "The maximum number of sessions, online or offline, that one user may have in the whole cluster; 0 means no limit. " +
				"Clients that need a further session are refused with reason code 0x97 (MQTT 3: server unavailable). " + quotaScope,
		},
		{
			Key: "user_quota.max_message_rate", Type: TypeInt, Min: 0, Max: math.MaxInt32, Default: "0", Runtime: true,
			Doc: "The maximum number of messages per second that one user may publish in the whole cluster; 0 means no limit. " +
				"The broker pauses reading from the user's connections, and refuses publishes over HTTP. " + quotaScope,
		},
		{
			Key: "vmq_users.max_users", Type: TypeInt, Min: 0, Max: atLeast, Default: "1000000", Runtime: true,
			Doc: "The maximum number of users that the cluster stores. Every node keeps all users in memory.",
		},
		{
			Key: "vmq_users.max_rules", Type: TypeInt, Min: 0, Max: atLeast, Default: "5000000", Runtime: true,
			Doc: "The maximum number of ACL rules that the cluster stores. Every node keeps all rules in memory.",
		},
		{
			Key: "admin.max_upload_size", Type: TypeBytes, Default: "64MB",
			Doc: "The maximum size of the files that one admin API call may upload, for example with `mqadmin user import`; 0 means no limit.",
		},
		{
			Key: "admin.max_change_size", Type: TypeBytes, Form: "a size in bytes, KB or MB, from 1KB to 60MB", check: checkChangeSize,
			Default: "32MB", Runtime: true,
			Doc: "The maximum total size of the changes that one run of `mqadmin apply` or `mqadmin user import` may make. The default is enough " +
				"for about 200,000 users with one rule each. All changes of one run are replicated in one piece. " +
				"Raise the limit only if the nodes can send each other that much data within ten seconds.",
		},
	}
}

// checkClientIDPattern refuses the placeholders of other notations, with which no client could connect.
func checkClientIDPattern(v any) bool {
	text, _ := v.(string)
	literal := strings.ReplaceAll(text, "%u", "")
	hasOtherPlaceholder := strings.Contains(literal, "%") || strings.Contains(literal, "${")
	return !hasOtherPlaceholder && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// checkChangeSize keeps a change within one entry of the Raft log, which holds at most 64 MiB.
func checkChangeSize(v any) bool {
	size, _ := v.(int64)
	return size >= 1<<10 && size <= 60<<20
}
