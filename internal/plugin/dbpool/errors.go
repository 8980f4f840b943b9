package dbpool

import (
	"crypto/tls"
	"errors"
	"net"
)

// Kind is the area of an error, for the operator.
type Kind uint8

// The kinds of errors. While a database has one of those up to NoDatabase, no call succeeds.
const (
	// Away: it cannot be reached.
	Away Kind = iota
	// Handshake: the TLS handshake fails.
	Handshake
	// ConnectionLimit: the server accepts no further connection. Callers get this error only if
	// the pool has no connection at all.
	ConnectionLimit
	// Credentials: it refuses the user or password of the settings.
	Credentials
	// NoDatabase: the server has no database of that name.
	NoDatabase
	// Slow: the answer did not come within the time limit.
	Slow
	// Missing: a table or column that was asked for does not exist.
	Missing
	// Forbidden: the user of the settings may not read or change it.
	Forbidden
	// Failed: another error of the query.
	Failed
)

func (k Kind) isOutage() bool { return k <= NoDatabase }

// String describes the error.
func (k Kind) String() string {
	return [...]string{
		"cannot be reached", "failed the TLS handshake", "has too many connections",
		"rejected the configured user or password", "has no database with the configured name",
		"did not respond in time", "has no such table or column", "denied permission for the query", "rejected the query",
	}[k]
}

// Error is why a database did not answer as it should.
type Error struct {
	Kind Kind
	Err  error // of the client library
}

// Error returns both.
func (e *Error) Error() string { return e.Kind.String() + ": " + e.Err.Error() }

// Unwrap returns the error of the client library.
func (e *Error) Unwrap() error { return e.Err }

// isHandshakeError reports whether one side has refused the other's certificate or TLS version.
func isHandshakeError(err error) bool {
	_, isCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	_, isPlainText := errors.AsType[tls.RecordHeaderError](err)
	op, isNetwork := errors.AsType[*net.OpError](err)
	return isCertificate || isPlainText || isNetwork && op.Op == "remote error" // an alert
}

// byCode returns the error of a code that the server sent.
func byCode[C comparable](kinds map[C]Kind, code C, err error) *Error {
	kind, ok := kinds[code]
	if !ok {
		kind = Failed
	}
	return &Error{Kind: kind, Err: err}
}
