package callheader

import (
	"errors"
	"net/http"
	"strings"
)

// IdempotencyKey is the HTTP header with the key of a job.
const IdempotencyKey = "Idempotency-Key"

// ReadJobKey returns the key of the job in an HTTP request, or "". inBody is the key that the request has apart from the header.
// The header's value may be in double quotes, as a structured field is.
func ReadJobKey(h http.Header, inBody string) (string, error) {
	key := inBody
	for _, value := range h.Values(IdempotencyKey) {
		if last := len(value) - 1; last > 0 && value[0] == '"' && value[last] == '"' {
			value = strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(value[1:last])
		}
		switch {
		case value == "": // such as an unset variable in a script
			return "", errors.New("the header " + IdempotencyKey + " is empty; give it a value, or leave it out")
		case key != "" && key != value:
			return "", errors.New("the header " + IdempotencyKey + " differs from another key in the request; give the job only one key")
		}
		key = value
	}
	return key, nil
}
