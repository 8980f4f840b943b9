package manifest

import (
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const withReferences = `settings:
  a: SECRET
  b: {keep: true}

sinks:
- &first
  name: "007"
  url: SECRET
  secret: {keep: true}
- {<<: *first, name: second}
groups: []
rules: [{all_clients: yes, topic: '#', access: read}]
api_keys:
- {key: SECRET, expires_at: 2030-01-31T12:00:00Z}
users:
- {name: ann, password_hash: SECRET}
`

func TestResolveKeepsEntriesAndLines(t *testing.T) {
	const secret = "a: \"b\" # <ü>\n- c"
	want, err := Parse([]byte(strings.ReplaceAll(withReferences, "SECRET", strconv.Quote(secret))))
	if err != nil {
		t.Fatal(err)
	}
	for _, reference := range []string{"{env: X}", `{"file" : x}`} {
		file := []byte(strings.ReplaceAll(withReferences, "SECRET", reference))
		if _, err := Parse(file); err == nil || !strings.Contains(err.Error(), "line 2: a: only mqadmin") {
			t.Errorf("the parser of the broker returned %v", err)
		}
		resolved, err := Resolve(file, func(Reference) (string, error) { return secret, nil })
		if err != nil {
			t.Fatal(err)
		}
		got, err := Parse(resolved)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%v\n%s", err, diff)
		}
	}
}
