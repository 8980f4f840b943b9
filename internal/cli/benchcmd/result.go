package benchcmd

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const permissionHint = "allow the user to publish and subscribe to " + topicRoot + "/#"

// result is a flow that has ended.
type result struct {
	loadgen.Report
	qos    byte
	ending error // nil if all jobs were sent, and the accepted ones have arrived
}

// figure is a named value of the report. The value is nil if it is unknown.
type figure struct {
	name  string
	value any
}

// isLossKnown is false if the command ended while missing jobs could still arrive.
func (r result) isLossKnown() bool { return r.Missing == 0 || errors.Is(r.ending, loadgen.ErrStalled) }

func (r result) listFigures() []figure {
	hasArrivals, hasAcks := r.Received > 0, r.qos > 0
	return []figure{
		{"sent", r.Sent},
		{"acknowledged", keepIf(hasAcks, r.Accepted)},
		{"refused", r.Refused},
		{"received", r.Received},
		{"lost", keepIf(r.isLossKnown(), r.Missing)},
		{"repeated", r.Repeated},
		{"published_per_second", toRate(r.Accepted, r.AcceptTime)},
		{"received_per_second", toRate(r.Received, r.ReceiveTime)},
		{"peak_backlog", r.PeakBacklog},
		{"latency_p50_ms", keepIf(hasArrivals, toMillis(r.Latency.Quantile(0.5)))},
		{"latency_p90_ms", keepIf(hasArrivals, toMillis(r.Latency.Quantile(0.9)))},
		{"latency_p99_ms", keepIf(hasArrivals, toMillis(r.Latency.Quantile(0.99)))},
		{"latency_max_ms", keepIf(hasArrivals, toMillis(r.Latency.Quantile(1)))},
		{"longest_pause_ms", keepIf(hasArrivals, toMillis(r.LongestPause))},
		{"duration_ms", toMillis(max(r.AcceptTime, r.ReceiveTime))},
		{"reconnects", r.Reconnects},
	}
}

func keepIf(isKnown bool, value any) any {
	if isKnown {
		return value
	}
	return nil
}

func toMillis(d time.Duration) float64 { return math.Round(d.Seconds()*1e5) / 100 }

func toRate(count int64, d time.Duration) any {
	return keepIf(d > 0, math.Round(10*float64(count)/d.Seconds())/10)
}

// print writes a line for each figure in the human format, and otherwise one row with all of them.
func (r result) print(f *command.Factory) error {
	var names []string
	var values []any
	var rows [][]any
	for _, x := range r.listFigures() {
		names, values, rows = append(names, x.name), append(values, x.value), append(rows, []any{x.name, x.value})
	}
	if f.OutputFormat() == output.Human {
		names = []string{"Figure", "Value"}
	} else {
		rows = [][]any{values}
	}
	t := f.Table(names...)
	for _, row := range rows {
		if err := t.Row(row...); err != nil {
			return err
		}
	}
	return t.Close()
}

// judge returns nil if all jobs were sent and the broker kept their QoS.
func (r result) judge() error {
	isStalled := errors.Is(r.ending, loadgen.ErrStalled)
	switch {
	case r.ending != nil && !isStalled:
		return explainError(r.ending)
	case r.Received == 0 && r.Refused == 0 && r.Sent > 0:
		return r.newFailure(command.ExitCheck, command.ReasonCheckFailed, "no job reached a worker",
			"check that the broker supports shared subscriptions ($share); it may also deny a topic without saying so; "+permissionHint)
	case r.qos > 0 && r.Missing > 0:
		return r.newFailure(command.ExitCheck, command.ReasonCheckFailed, r.describeViolation(),
			"a full queue drops jobs, so check the broker's limits; if the jobs wait on a node that is down, raise --timeout")
	case r.qos != 1 && r.Repeated > 0:
		return r.newFailure(command.ExitCheck, command.ReasonCheckFailed, r.describeViolation(), "")
	case isStalled && r.IsPublishing:
		return r.newFailure(command.ExitTimeout, "DEADLINE_EXCEEDED", r.ending.Error(), "to wait longer, raise --timeout")
	case r.Refused > 0:
		return r.newFailure(command.ExitPartial, "PARTIAL", fmt.Sprintf("%d of %d jobs were refused", r.Refused, r.Sent), "")
	case r.Sent == 0:
		return command.Usage("--for ended before the first job was sent")
	}
	return nil
}

func (r result) describeViolation() string {
	return fmt.Sprintf("QoS %d was not kept: %d lost and %d repeated of %d jobs", r.qos, r.Missing, r.Repeated, r.Accepted)
}

func (r result) newFailure(code int, reason, message, hint string) error {
	if r.LastFault != nil {
		message += "; the last error was: " + r.LastFault.Error()
	}
	return &command.Failure{Code: code, Reason: reason, Message: message, Hint: hint}
}

// explainError adds an exit code and a hint to the error of a client.
func explainError(err error) error {
	failure := &command.Failure{Code: command.ExitNotAllowed, Reason: "NOT_ALLOWED", Message: err.Error()}
	refusal, isRefusal := errors.AsType[*loadgen.RefusedError](err)
	switch {
	case errors.Is(err, loadgen.ErrUnreachable):
		failure.Code, failure.Reason = command.ExitUnreachable, "UNREACHABLE"
		failure.Hint = "each address must be an MQTT listener that is running; for TLS, use mqtts:// and --cacert"
	case !isRefusal:
		return err
	case refusal.IsDenied() && refusal.Request == packet.TypeConnect:
		failure.Hint = "check --user, and the password in --password-file or " + PasswordEnv
	case refusal.IsDenied(), refusal.Request == packet.TypeSubscribe && refusal.Reason == packet.UnspecifiedError: // the only code of MQTT 3
		failure.Hint = permissionHint
	default:
		return err
	}
	return failure
}
