package provision

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// maxString is the size limit of a user name and of a password in MQTT, in bytes.
const maxString = 65535

// checkName returns an error for a user name that no client can send, or that is almost certainly mistyped.
func checkName(name string) error {
	switch {
	case name == "":
		return blame("name", "the user name is missing")
	case len(name) > maxString:
		return blame("name", "the user name exceeds the limit of %d bytes", maxString)
	case !utf8.ValidString(name):
		return blame("name", "the user name is not valid UTF-8; save the file as UTF-8")
	case strings.ContainsFunc(name, func(r rune) bool { return unicode.IsControl(r) || r == '\uFEFF' }):
		return blame("name", "the user name %q contains a control character", name)
	case strings.TrimSpace(name) != name:
		return blame("name", "the user name %q begins or ends with a space", name)
	}
	return nil
}

// checkIDPattern returns an error for a pattern that no client id can match, or that is almost certainly mistyped.
func checkIDPattern(text string) error {
	switch {
	case len(text) > maxString:
		return fmt.Errorf("the client id pattern exceeds the limit of %d bytes", maxString)
	case !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl):
		return fmt.Errorf("the client id pattern %.100q contains a control character or is not valid UTF-8", text)
	}
	return nil
}

// checkRuleKey checks the user and the topic of a rule. A rule for all clients must be requested explicitly, so that
// a missing user name never gives access to everyone.
func checkRuleKey(user string, allClients bool, topic string) error {
	switch {
	case allClients && user != "":
		return blame("user", "a rule applies either to one user or to all clients, not to both")
	case !allClients && user == "":
		return blame("user", "a rule must either name a user or set all_clients to true")
	case topic == "":
		return blame("topic", "the topic is missing")
	case !utf8.ValidString(topic):
		return blame("topic", "the topic is not valid UTF-8; save the file as UTF-8")
	}
	if err := authfile.CheckFilter(topic); err != nil {
		return blame("topic", "invalid topic filter %.100q: %v", topic, err)
	}
	if allClients {
		return nil
	}
	return checkName(user)
}

// parseRule checks a rule as the API and a manifest describe it.
func parseRule(user string, allClients bool, topic, access string) (account.Rule, error) {
	if err := checkRuleKey(user, allClients, topic); err != nil {
		return account.Rule{}, err
	}
	a, ok := account.ParseAccess(access)
	if !ok {
		return account.Rule{}, fmt.Errorf("access must be read, write, readwrite, deny, deny-read, deny-write, "+
			`"read,deny-write" or "write,deny-read", not %.100q`, access)
	}
	if a.Denied() != 0 {
		if err := authfile.CheckDenyPattern(topic); err != nil {
			return account.Rule{}, err
		}
	}
	return account.Rule{User: user, Topic: topic, Access: a}, nil
}

// argumentError is a mistake in one field of a request, beside which a form shows it.
type argumentError struct{ argument, text string }

func (e argumentError) Error() string { return e.text }

func blame(argument, format string, args ...any) error {
	return argumentError{argument, fmt.Sprintf(format, args...)}
}

func invalidArgument(err error) error {
	if e, ok := errors.AsType[argumentError](err); ok {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, err.Error(), "argument", e.argument)
	}
	return &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, Err: err}
}

// invalidFile reports a mistake in a line of a file.
func invalidFile(file string, line int, message string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_FILE, fmt.Sprintf("line %d of the %s: %s", line, file, message), "line", strconv.Itoa(line))
}
