package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// Exit codes. ExitCodes describes them for the help.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitPartial     = 3
	ExitNotAllowed  = 4
	ExitUnreachable = 5
	ExitTimeout     = 6
	ExitRefused     = 7
	ExitCheck       = 8
	ExitInterrupted = 130
	ExitTerminated  = 143
)

// ExitCodes is the text of mqadmin help exit-codes.
const ExitCodes = `  0    success, or there was nothing to do
  1    the operation failed
  2    usage error: unknown command, key, flag or value
  3    partial success: some nodes or items failed
  4    authentication failed, or permission denied
  5    the broker is unreachable, or the cluster has no leader
  6    timed out; the operation may still be running
  7    canceled at the confirmation prompt
  8    a check failed
  130  interrupted (SIGINT)
  143  terminated (SIGTERM)`

// codeExits maps status codes to exit codes. All others are ExitFailed.
var codeExits = map[codes.Code]int{
	codes.OK:               ExitOK,
	codes.InvalidArgument:  ExitUsage,
	codes.Unauthenticated:  ExitNotAllowed,
	codes.PermissionDenied: ExitNotAllowed,
	codes.Unavailable:      ExitUnreachable,
	codes.DeadlineExceeded: ExitTimeout,
	codes.Canceled:         ExitInterrupted,
}

// Failure is an error of mqadmin itself, with its exit code.
type Failure struct {
	Code    int
	Reason  string // for --format json, such as UNREACHABLE
	Message string
	Hint    string
	// isStopped is set if a broker on this host is unreachable because it was told to stop.
	isStopped bool
}

// Error returns the message.
func (f *Failure) Error() string { return f.Message }

// Usage returns a usage error.
func Usage(format string, args ...any) error {
	return &Failure{Code: ExitUsage, Reason: "USAGE", Message: fmt.Sprintf(format, args...)}
}

// Partial returns the error of a command that has printed its result, but failed for some nodes or items.
func Partial(format string, args ...any) error {
	return &Failure{Code: ExitPartial, Reason: "PARTIAL", Message: fmt.Sprintf(format, args...)}
}

// ReasonCheckFailed is the reason of a check that came out false.
const ReasonCheckFailed = "CHECK_FAILED"

// CheckFailed returns the error of a check that came out false.
func CheckFailed(reason string) error {
	return &Failure{Code: ExitCheck, Reason: ReasonCheckFailed, Message: reason}
}

// Explain converts an error into the message, hint and exit code for the user. path is the command without the
// program's name. If a signal has canceled ctx, Explain reports the signal instead of the error that it caused.
func Explain(ctx context.Context, err error, program, path string) *Failure {
	if cause := context.Cause(ctx); cause != nil {
		return interrupted(cause)
	}
	f := explain(err, program)
	if path != "" {
		f.Message = path + ": " + f.Message
	}
	if f.Code == ExitUsage && f.Hint == "" {
		f.Hint = fmt.Sprintf("run %q", strings.TrimSpace(program+" "+path)+" --help")
	}
	return f
}

// ExitCode returns the exit code for an error, which may be nil.
func ExitCode(err error) int {
	if err == nil {
		return ExitOK
	}
	return explain(err, "").Code
}

// Reason returns the code of an error in machine-readable output, such as ALREADY_MEMBER.
func Reason(err error) string { return explain(err, "").Reason }

// IsBrokerStopped reports whether err means that the broker on this host has no socket because it was told to stop.
func IsBrokerStopped(err error) bool { return explain(err, "").isStopped }

func interrupted(cause error) *Failure {
	if strings.HasPrefix(cause.Error(), "terminated") { // signal.NotifyContext names the signal
		return &Failure{Code: ExitTerminated, Reason: "TERMINATED", Message: "terminated"}
	}
	return &Failure{Code: ExitInterrupted, Reason: "INTERRUPTED", Message: "interrupted"}
}

func explain(err error, program string) *Failure {
	if f, ok := errors.AsType[*Failure](err); ok {
		return new(*f)
	}
	if e, ok := errors.AsType[*kv.Error](err); ok {
		return &Failure{Code: ExitUsage, Reason: "USAGE", Message: e.Message, Hint: e.Hint}
	}
	if errors.Is(err, ErrRefused) {
		return &Failure{Code: ExitRefused, Reason: "REFUSED", Message: err.Error()}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = status.FromContextError(context.DeadlineExceeded).Err()
	}
	st, ok := status.FromError(err)
	if !ok {
		return &Failure{Code: ExitFailed, Reason: "FAILED", Message: err.Error()}
	}
	return fromStatus(st, program)
}

func fromStatus(st *status.Status, program string) *Failure {
	f := &Failure{Code: ExitFailed, Message: st.Message()}
	if c, ok := codeExits[st.Code()]; ok {
		f.Code = c
	}
	f.Reason = reasonOfCode(st.Code())
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			f.Reason = info.GetReason()
			f.Hint = hint(info, program)
		}
	}
	if f.Message == context.DeadlineExceeded.Error() { // the broker has the same deadline, and may see its end first
		f.Reason = reasonOfCode(codes.DeadlineExceeded)
	}
	switch f.Reason {
	case "DEADLINE_EXCEEDED":
		f.Message, f.Hint = "timed out waiting for the broker; the operation may still be running", "allow more time, for example with --timeout 60s"
	case "UNIMPLEMENTED":
		if strings.HasPrefix(f.Message, "unknown service ") || strings.HasPrefix(f.Message, "unknown method ") { // the texts of gRPC
			f.Message, f.Hint = "the broker's version is too old for this command", "upgrade the broker; to see its version, run: "+program+" node status"
		}
	case "UNAVAILABLE":
		f.Message = "lost the connection to the broker: " + f.Message
	}
	return f
}

// reasonOfCode is the upper-case name of a status that came without a reason,
// such as DEADLINE_EXCEEDED.
func reasonOfCode(c codes.Code) string {
	var b strings.Builder
	for i, r := range c.String() {
		if r >= 'A' && r <= 'Z' && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(r)
	}
	return strings.ToUpper(b.String())
}

// Report writes a failure to stderr: as "error:" and "hint:" lines, or as one object in machine-readable formats.
func (f *Factory) Report(e *Failure) {
	w := f.IO.Err
	if format := f.OutputFormat(); format.Structured() {
		pairs := []output.Pair{{Name: "code", Value: e.Reason}, {Name: "message", Value: e.Message}}
		if e.Hint != "" {
			pairs = append(pairs, output.Pair{Name: "hint", Value: e.Hint})
		}
		_ = output.Object(w, format, "error", pairs...) // there is no other place for the error
		return
	}
	on, hint, off := "", "", ""
	if f.colour(f.IO.ErrTTY) {
		on, hint, off = red, cyan, plain
	}
	write := func(colour, label, text string) {
		fmt.Fprintln(w, colour+label+off+strings.TrimPrefix(f.wrapRemark(label+" "+output.Escape(text)), label))
	}
	write(on, "error:", e.Message)
	if e.Hint != "" {
		write(hint, "hint:", e.Hint)
	}
}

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

// PartialFailures returns the error for nodes that did not do their part, or nil.
func PartialFailures(failures []*pb.NodeFailure) error {
	var list []string
	for _, n := range failures {
		list = append(list, n.GetNode()+" ("+strings.TrimPrefix(n.GetMessage(), n.GetNode()+" ")+")")
	}
	if list == nil {
		return nil
	}
	return Partial("the result is incomplete, because of errors on %s", strings.Join(list, ", "))
}

// ReportFailures is PartialFailures for a result that the command has put together. It adds the field failures to --format api.
func (f *Factory) ReportFailures(failures []*pb.NodeFailure) error {
	list := []Message{}
	for _, n := range failures {
		list = append(list, Message{n})
	}
	f.SetField("failures", list)
	return PartialFailures(failures)
}

// Missing collects the nodes that are missing from a result, each once and ordered by name.
type Missing []*pb.NodeFailure

// Add records a missing node. isOutdated means that its version does not support the call.
func (m *Missing) Add(node string, isOutdated bool) {
	failure := &pb.NodeFailure{Node: node, Message: "no answer"}
	if isOutdated {
		failure.Message = "its version is too old for this command"
	}
	if i, found := slices.BinarySearchFunc(*m, node, func(n *pb.NodeFailure, name string) int { return strings.Compare(n.GetNode(), name) }); !found {
		*m = slices.Insert(*m, i, failure)
	}
}

// AddAll adds members, of which some are outdated.
func (m *Missing) AddAll(nodes, outdated []string) {
	for _, node := range nodes {
		m.Add(node, slices.Contains(outdated, node))
	}
}
