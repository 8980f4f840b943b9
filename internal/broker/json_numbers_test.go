package broker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/mqadmin/mqadmin/internal/admin/rest"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// A number above 2^53 in JSON needs a string form, which has the name of the field and the suffix _str.

func TestIdentifiersInTheAPIHaveStringForms(t *testing.T) {
	identifier := regexp.MustCompile(`(^|_)(id|position|stamp|epoch|seq|sequence|ticket|hash|token|cursor|incarnation|nanos|ns)s?$`)
	checked := 0
	var check func(protoreflect.MessageDescriptors)
	check = func(messages protoreflect.MessageDescriptors) {
		for i := range messages.Len() {
			m := messages.Get(i)
			check(m.Messages())
			for j := range m.Fields().Len() {
				fd := m.Fields().Get(j)
				isInput := strings.HasSuffix(string(m.Name()), "Request") // a request takes a string for any number
				if isInput || !strings.HasSuffix(fd.Kind().String(), "64") || !identifier.MatchString(string(fd.Name())) {
					continue
				}
				if checked++; m.Fields().ByName(fd.Name()+"_str") == nil {
					t.Errorf("%s may exceed 2^53; make it a string, or add the field %s_str", fd.FullName(), fd.Name())
				}
			}
		}
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("mqadmin.v1", func(f protoreflect.FileDescriptor) bool {
		check(f.Messages())
		return true
	})
	if checked == 0 {
		t.Error("the position of a queued message was not found")
	}
}

// findRoundedNumbers returns the paths of the numbers in a JSON value that exceed 2^53 and lack a string form.
func findRoundedNumbers(path string, value any) (paths []string) {
	switch v := value.(type) {
	case json.Number:
		if f, _ := v.Float64(); f >= 1<<53 || f <= -1<<53 {
			return []string{path}
		}
	case []any:
		for _, item := range v {
			paths = append(paths, findRoundedNumbers(path+"[]", item)...)
		}
	case map[string]any:
		for name, item := range v {
			if n, ok := item.(json.Number); !ok || v[name+"_str"] != n.String() {
				paths = append(paths, findRoundedNumbers(path+"."+name, item)...)
			}
		}
	}
	return paths
}

func checkJSONNumbers(t *testing.T, source, text string) {
	t.Helper()
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		t.Fatalf("%s: %v in %q", source, err, text)
	}
	if paths := findRoundedNumbers("", v); paths != nil {
		t.Errorf("%s: these numbers exceed 2^53 and lack a string form: %q", source, paths)
	}
}

// listAllColumns returns the query that selects all fields of a list, or "" for other calls.
func listAllColumns(r rest.Route) (query string) {
	rows := r.Call.Output().Fields().ByName("rows")
	if rows == nil || r.Call.Input().Fields().ByName("fields") == nil {
		return ""
	}
	for i := range rows.Message().Fields().Len() {
		if name := string(rows.Message().Fields().Get(i).Name()); !strings.HasSuffix(name, "_str") {
			query += "&fields=" + name
		}
	}
	return "?" + query[1:]
}

func TestJSONHasNoRoundedNumbers(t *testing.T) {
	b := serveRuledBroker(t, allModules)
	runAdmin(t, b.Broker, "", "group", "add", "name=g", "topic=jobs")
	b.leaveOffline("open")
	b.produce("open", "open", "jobs")
	b.producer.publishPayload("open", []byte("x"), true)
	secret, _, err := b.keys.Create(t.Context(), apikey.Request{Role: "admin"})
	if err != nil {
		t.Fatal(err)
	}
	names, positions := strings.NewReplacer("{client_id}", "ann", "{name}", "g"), 0
	for _, r := range rest.Routes() {
		isEndless := strings.HasPrefix(string(r.Call.Name()), "Watch") || strings.HasPrefix(string(r.Call.Name()), "Trace")
		if r.Method != http.MethodGet || isEndless {
			continue
		}
		if status, body := callREST(t, b.Broker, secret, "GET "+names.Replace(r.Path)+listAllColumns(r), ""); status == http.StatusOK {
			checkJSONNumbers(t, r.Path, body)
			positions += strings.Count(body, `"position_str"`)
		}
	}
	if positions != 3 {
		t.Errorf("the responses have %d positions", positions)
	}
	for _, format := range []string{"json", "api"} {
		for _, line := range []string{"queue show ann --position", "session inspect ann", "cluster show", "group inspect g", "losses show"} {
			out, _ := runAdmin(t, b.Broker, "", append(strings.Fields(line), "--format", format)...)
			checkJSONNumbers(t, line, out)
		}
	}

	out, _ := runAdmin(t, b.Broker, "", "queue", "show", "ann", "--position", "--jq", ".rows[0].position_str")
	for _, want := range []string{"", "nothing changed: the queue has no message at position"} {
		stdout, stderr := runAdmin(t, b.Broker, "", "queue", "delete", "ann", "position="+strings.TrimSpace(out), "--yes")
		if got := fmt.Sprint(stdout, stderr); stdout != "Done\n" || !strings.Contains(stderr, want) || want == "" && stderr != "" {
			t.Errorf("queue delete printed %q, want the note %q", got, want)
		}
	}
	b.awaitWaiting(2)
}
