package rest

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// listOptionalSelectors returns the fields without which a call changes more things, or other things. Protobuf treats an
// empty string as an absent one, so only this package can see that a script has sent an unset variable.
func listOptionalSelectors(call protoreflect.MethodDescriptor) []string {
	switch call.Name() {
	case "AddUser", "SetUser":
		return []string{"client_id", "max_connections", "max_sessions", "max_message_rate"}
	case "SetGroup":
		return []string{"topic", "new_topic"}
	case "DeleteGroup", "PurgeGroup", "ReleaseJobs", "ReplayDeadLetters", "DeleteDeadLetters", "SetSink", "DeleteSink":
		return []string{"topic"}
	case "CancelJobs", "RetryJobs":
		return []string{"topic"}
	case "PublishMessage":
		return []string{"job_key"}
	case "MoveJobs":
		return []string{"topic", "to_topic"}
	case "CopyHistory":
		return []string{"topic", "to_topic", "from_node"}
	case "StartBridge":
		return []string{"name"}
	case "SetSettings":
		return []string{"node"}
	case "ResetSettings":
		return []string{"app", "key", "node"}
	case "ClearWebhookCache":
		return []string{"user", "client_id"}
	case "CreateApiKey":
		return []string{"scope", "key_role"}
	case "DeleteApiKey":
		return []string{"scope"}
	}
	return nil
}

func newEmptySelectorError(name string) error {
	return &badRequest{fmt.Sprintf("the parameter %q is empty; give it a value, or omit it", name)}
}

// isSafeguard reports whether a field asks for a trial. An unset variable in a script must not decide that.
func isSafeguard(name string) bool { return name == "dry_run" || name == "validate_only" }

func newEmptySafeguardError(name string) error {
	return &badRequest{fmt.Sprintf("the parameter %q has no value; write true or false", name)}
}

// checkBodySelectors refuses a body in which an optional selector is an empty string, or a safeguard is null.
func (e *endpoint) checkBodySelectors(body []byte) error {
	var fields map[string]any
	if err := json.Unmarshal(body, &fields); err != nil {
		return &badRequest{"the body is not a JSON object: " + err.Error()}
	}
	for name, value := range fields {
		if fd := e.Call.Input().Fields().ByJSONName(name); value == nil && (isSafeguard(name) || fd != nil && isSafeguard(fd.TextName())) {
			return newEmptySafeguardError(name)
		}
	}
	for _, name := range listOptionalSelectors(e.Call) {
		if fields[name] == "" || fields[e.Call.Input().Fields().ByTextName(name).JSONName()] == "" {
			return newEmptySelectorError(name)
		}
	}
	return nil
}

// hasConflict reports whether merging part into whole would replace a value with a different one.
func hasConflict(whole, part protoreflect.Message) bool {
	for fd, value := range part.Range {
		switch {
		case fd.IsList() || fd.IsMap() || !whole.Has(fd):
		case fd.Message() != nil:
			if hasConflict(whole.Get(fd).Message(), value.Message()) {
				return true
			}
		case !whole.Get(fd).Equal(value):
			return true
		}
	}
	return false
}
