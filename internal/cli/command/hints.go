package command

import (
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
)

// hints maps error reasons to advice. {x} is replaced by the error's metadata x, and {mqadmin} by the program's name. A
// hint is omitted if the server did not send the metadata that it needs.
var hints = map[string]string{
	"NO_QUORUM":         `start the nodes that are down; to list them, run: {mqadmin} cluster show`,
	"NO_LEADER":         `the cluster may be electing a leader; try again, or check its state with: {mqadmin} cluster show`,
	"NOT_READY":         `to see which nodes are cordoned or still catching up, run: {mqadmin} cluster show`,
	"NODE_UNKNOWN":      `to list the nodes, run: {mqadmin} cluster show`,
	"NODE_UNREACHABLE":  `give a reachable node as name@host or name@host:port (default 44053): {mqadmin} cluster join discovery-node=VerneMQ@192.168.100.124`,
	"NODE_DOWN":         `connect to that node directly, or check which nodes are down with: {mqadmin} cluster show`,
	"NOTHING_TO_FORCE":  `run the command without --accept-risk`,
	"SELF_JOIN":         `run the command on the node that joins, and give the name of a node that is already in the cluster`,
	"ALREADY_MEMBER":    `there is nothing to do; to list the nodes, run: {mqadmin} cluster show`,
	"HAS_MEMBERS":       `first remove this node from its current cluster: {mqadmin} cluster leave node=<this node> -k`,
	"COOKIE_MISMATCH":   `set the same distributed_cookie in the files of all nodes, then run on a node that you changed: {mqadmin} cookie rotate`,
	"VERSION_MISMATCH":  `to see the versions of the nodes, run: {mqadmin} cluster show --wide`,
	"NAME_TAKEN":        `if these are two different nodes, change the nodename setting of one of them`,
	"RISK_NOT_ACCEPTED": `to accept the risk, run: {command}`,
	"LAST_NODE":         `add another node to the cluster first, or stop this node with: broker stop`,
	"OPERATION_RUNNING": `wait for the other operation to finish, then try again`,
	"SESSIONS_ONLINE":   `run the same command again, with a longer --timeout if necessary`,
	"DIVERGED":          "choose one of the two clusters, and make each node of the other cluster join it with: {mqadmin} cluster join",
	"BAD_NODE_NAME":     `node names look like VerneMQ@192.168.100.124`,
	"NOT_AUTHENTICATED": `use the broker's socket (--socket), a client certificate (--cert, --key) or an API key (--token-file), or run: {mqadmin} login`,
	"LOGIN_LIMITED":     `check the API key in --token-file or MQADMIN_TOKEN, then try again in a minute`,
	"API_KEY_UNKNOWN":   `to list the keys of all scopes, run: {mqadmin} api-key show`,
	"API_KEY_EXISTS":    `to change the key's role, delete the key first: {mqadmin} api-key delete`,
	"CONSOLE_OFF":       `add a listener with http_modules = [console] to the configuration file, and restart the node`,
	"AUDIT_OFF":         `enable the audit log in the configuration file: {setting} = on`,
	"ROLE_TOO_LOW": "use an account or an API key with the role {required_role}, or a certificate that has this role as its organizational unit " +
		"(OU), or connect to the socket as root or as the broker's user",
	"UNKNOWN_FIELD": `to list the fields, run: {mqadmin} session show --help`,
	"TIMEOUT":       `allow more time, for example with --timeout 60s`,

	"SETTING_UNKNOWN":       `to list the settings, run: {mqadmin} config show`,
	"SETTING_NEEDS_RESTART": `change the setting in the configuration file, then run: broker restart`,
	"LISTENER_UNKNOWN":      `to list the listeners, run: {mqadmin} listener show`,
	"LISTENER_EXISTS":       `to replace the listener, delete it first: {mqadmin} listener delete`,
	"PLUGIN_UNKNOWN":        `to list the plugins, run: {mqadmin} plugin show --internal`,
	"LOGGER_UNKNOWN":        `to list the loggers, run: {mqadmin} log show config`,
	"PLUGIN_OFF": "set plugins.{plugin} = on in the configuration file, or enable the plugin until the next restart: " +
		"{mqadmin} plugin enable --name={plugin}",
	"WEBHOOK_EXISTS":  `to change the webhook's options, deregister it first: {mqadmin} webhooks deregister hook={hook}`,
	"SCRIPT_LOADED":   `to reload the script, run: {mqadmin} script reload path={path}`,
	"SCRIPT_UNKNOWN":  `to list the scripts, run: {mqadmin} script show`,
	"WEBHOOK_UNKNOWN": `to list the endpoints, run: {mqadmin} webhooks show`,
	"BAN_UNKNOWN":     `to list the bans, run: {mqadmin} ban show`,
	"GROUP_UNKNOWN":   `to list the groups, run: {mqadmin} group show; to declare one, use: {mqadmin} group add`,
	"GROUP_EXISTS":    `to change its settings, use: {mqadmin} group set`,
	"USER_EXISTS":     `to change the password, run: {mqadmin} user passwd name={name}`,
	"USER_UNKNOWN":    `to add the user, run: {mqadmin} user add name={name}`,
	"INVALID_FILE":    `nothing was changed; correct the file and run the command again`,
	"TRACE_RUNNING":   `stop the running trace first: {mqadmin} trace stop_all`,

	"SESSION_UNKNOWN":      `to list the sessions, run: {mqadmin} session show`,
	"SUBSCRIPTION_UNKNOWN": `to list the client's subscriptions, run: {mqadmin} subscriptions show {client_id}`,

	"SINK_UNKNOWN":  `to list the sinks, run: {mqadmin} sink show`,
	"SINK_EXISTS":   `to change its settings, use: {mqadmin} sink set`,
	"SINK_HAS_JOBS": `add --keep-jobs to keep them in a declared group, or --discard-jobs to delete them`,
	"GROUP_IS_SINK": `to see the sink, run: {mqadmin} sink show; to delete it, use: {mqadmin} sink delete`,

	"BACKUP_INCOMPLETE":  `bring all nodes into service, or add --partial to save what the running nodes have`,
	"HAS_SESSIONS":       `restore into a new cluster before its clients connect; to list the sessions, run: {mqadmin} session show`,
	"RESTORE_UNFINISHED": `repeat the restore, or give it up with: {mqadmin} backup restore --cancel`,
}

func hint(info *errdetails.ErrorInfo, program string) string {
	h := strings.ReplaceAll(hints[info.GetReason()], "{mqadmin}", program)
	for k, v := range info.GetMetadata() {
		h = strings.ReplaceAll(h, "{"+k+"}", v)
	}
	if strings.ContainsAny(h, "{}") {
		return ""
	}
	return h
}
