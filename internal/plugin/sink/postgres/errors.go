package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// SQLSTATE codes, named as in the PostgreSQL manual.
const (
	nullNotAllowed         = "22004"
	sequenceExhausted      = "2200H"
	notNullViolation       = "23502"
	uniqueViolation        = "23505"
	checkViolation         = "23514"
	readOnlyTransaction    = "25006"
	invalidAuthorization   = "28000"
	invalidPassword        = "28P01"
	unknownDatabase        = "3D000"
	unknownSchema          = "3F000"
	serializationFailure   = "40001"
	deadlockDetected       = "40P01"
	permissionDenied       = "42501"
	syntaxError            = "42601"
	duplicateObject        = "42710"
	undefinedTable         = "42P01"
	duplicateTable         = "42P07"
	ambiguousFunction      = "42725"
	datatypeMismatch       = "42804"
	invalidColumnReference = "42P10"
	indeterminateType      = "42P18"
	diskFull               = "53100"
	internalError          = "XX000"
)

// maxMessageLength limits a message of the server, which may quote a whole payload.
const maxMessageLength = 500

// errPreamble marks an error that no row has caused, whatever its code is.
var errPreamble = errors.New("beginning a transaction")

func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, e.Code)
}

// isOverdue reports whether a write has reached its timeout. The driver reports that as a canceled context.
func isOverdue(ctx context.Context) bool {
	return errors.Is(context.Cause(ctx), context.DeadlineExceeded)
}

// judgeError returns the verdict for the row that was running at an error. The server has accepted the statement before.
// An error that a row may or may not have caused is a failed attempt, so that it neither blocks the sink nor ends the job at once.
func judgeError(err error) sink.Verdict {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || errors.Is(err, errPreamble) || e.SeverityUnlocalized == "FATAL" || e.SeverityUnlocalized == "PANIC" {
		return sink.Unavailable
	}
	// Some codes have several causes. The function of the server that reports the error tells them apart in every language.
	switch e.Routine {
	case "GetNewTransactionId", "GetNewMultiXactId", "mdextend": // the database needs a vacuum, or the table has its largest size
		return sink.Unavailable
	case "ExecFindPartition": // the partition may not have been created yet
		return sink.Failed
	case "ExecWithCheckOptions": // row-level security, or the condition of a view
		if e.Code == permissionDenied { // the policy may be missing
			return sink.Failed
		}
		return sink.Rejected
	}
	switch e.Code {
	case sequenceExhausted:
		return sink.Unavailable
	case syntaxError, internalError: // the input functions of tsquery and PostGIS report bad values in this way
		return sink.Failed
	}
	switch e.Code[:min(2, len(e.Code))] {
	case "21", "22", "23", "44", "54", "P0": // cardinality, data, constraints, check options, size limits, RAISE
		return sink.Rejected
	case "08", "0A", "25", "26", "28", "2D", "3D", "3F", "40", "42", "53", "55", "57", "58", "F0", "HV", "XX":
		return sink.Unavailable // connection, transaction, schema, privileges, resources, operator, damage
	}
	if e.Routine == "exec_stmt_raise" { // with a code that the author of a trigger has chosen
		return sink.Rejected
	}
	return sink.Failed
}

// describeRowError returns the message of the server. It leaves out the detail, which repeats the row.
func describeRowError(err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	message := e.Message
	if len(message) > maxMessageLength {
		message = message[:maxMessageLength] + "…"
	}
	return fmt.Errorf("%s (SQLSTATE %s)", strings.ToValidUTF8(message, ""), e.Code)
}

// describeAttempts names each cause once. The driver tries every address with and without TLS, and repeats the address in each error.
func describeAttempts(e *pgconn.ConnectError) string {
	attempts := []error{e.Unwrap()}
	var joined interface{ Unwrap() []error }
	if errors.As(e, &joined) {
		attempts = joined.Unwrap()
	}
	var causes []string
	for _, attempt := range attempts {
		cause := strings.Join(strings.Fields(attempt.Error()), " ")
		if dial, ok := errors.AsType[*net.OpError](attempt); ok && dial.Op == "dial" && dial.Addr != nil {
			cause = dial.Addr.String() + ": " + strings.TrimPrefix(dial.Err.Error(), "connect: ")
		}
		if !slices.Contains(causes, cause) {
			causes = append(causes, cause)
		}
	}
	return strings.Join(causes, "; ")
}

// explain adds the remedy to an error that pauses the sink, and puts it on one line.
func explain(err error) error {
	text := strings.Join(strings.Fields(err.Error()), " ")
	refusal, isConnecting := errors.AsType[*pgconn.ConnectError](err)
	if isConnecting {
		text = "cannot connect: " + describeAttempts(refusal)
	}
	var advice string
	switch {
	case hasCode(err, invalidPassword, invalidAuthorization, unknownDatabase):
		advice = "check the user, the password and the database in the URL"
	case hasCode(err, readOnlyTransaction), isConnecting && strings.Contains(text, "read only"):
		advice = "the server is read-only, so name the primary server in the URL"
	case errors.Is(err, errLedger): // it has its own advice
		return errors.New(text)
	case hasCode(err, permissionDenied):
		advice = "grant the privilege to the user in the URL"
	case hasCode(err, undefinedTable) && !errors.Is(err, errPreamble): // the next connection creates a missing ledger
		advice = "create the table, or correct the statement"
	case hasCode(err, indeterminateType, ambiguousFunction, datatypeMismatch):
		advice = "give the placeholder a type, as in ${payload.count}::integer"
	case hasCode(err, diskFull):
		advice = "free some disk space on the database server"
	case isConnecting:
		advice = "check that the server is running, and that the URL is correct"
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("the database did not answer in time: look for locks and slow statements, or raise the sink's timeout")
	default:
		return errors.New(text)
	}
	return errors.New(text + "; " + advice)
}
