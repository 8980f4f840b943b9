package protocol_test

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
)

// TestTraces runs the files in testdata. A line that begins with ">" lists steps of the model, after which the nodes work until they
// are idle. The indented lines are the result: "<-" is an event, "->" an action, and "=" the state at the end. UPDATE_GOLDEN=1
// rewrites them. Results that only report a success are left out, and so is a Compare that does not reach the holder.
func TestTraces(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no traces: %v", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			got := runTrace(t, string(want))
			if os.Getenv("UPDATE_GOLDEN") != "" {
				if err := os.WriteFile(path, []byte(got), 0o600); err != nil {
					t.Fatal(err)
				}
			} else if got != string(want) {
				t.Errorf("the trace has changed; run the test with UPDATE_GOLDEN=1, and review the difference. It is now:\n%s", got)
			}
		})
	}
}

func runTrace(t *testing.T, script string) string {
	var out strings.Builder
	var m *model
	for line := range strings.Lines(script) {
		if strings.HasPrefix(line, " ") {
			continue
		}
		out.WriteString(line)
		var nodes int
		if _, err := fmt.Sscanf(line, "> %d nodes", &nodes); err == nil {
			m = newModel(bounds{nodes: nodes, writes: maxWrites, takeovers: 9, faults: 9, kinds: allFaults}, "")
			m.isTracing = true
		} else if names, ok := strings.CutPrefix(strings.TrimSpace(line), "> "); ok {
			takeSteps(t, m, strings.Split(names, ", "))
		} else {
			continue
		}
		writeTrace(&out, m)
		if fault := m.FindFault(m.w); fault != "" {
			t.Fatalf("%s:\n%s", fault, &out)
		}
	}
	if !m.IsSettled(m.w) {
		t.Errorf("the replica is not current at the end:\n%s", &out)
	}
	return out.String()
}

// takeSteps expects that a step with the prefix "in vain: " is not possible.
func takeSteps(t *testing.T, m *model, names []string) {
	for _, name := range names {
		name, isInVain := strings.CutPrefix(name, "in vain: ")
		i := slices.IndexFunc(m.steps, func(s step) bool { return s.name == name })
		if i < 0 || m.take(m.steps[i]) == isInVain {
			t.Fatalf("the step %q is unknown, or possible against the expectation (%v)", name, isInVain)
		}
	}
	m.runWork()
}

func writeTrace(out *strings.Builder, m *model) {
	for i, line := range m.trace {
		var text string
		switch item := line.item.(type) {
		case protocol.Woken, protocol.ChooseHolder, protocol.HolderChosen: // every round has them
			continue
		case protocol.Compare: // each round repeats it while the holder is down
			if i+1 == len(m.trace) || m.trace[i+1].node != "holder" {
				continue
			}
			text = "-> Compare"
		case protocol.Compared:
			if !item.IsAnswered {
				continue
			}
			text = "<- " + formatItem(item)
		case protocol.Finished:
			if item.HasSucceeded {
				continue
			}
			text = "<- " + reflect.TypeOf(item.Action).Name() + " has failed"
		case protocol.PrimaryEvent, protocol.HolderEvent:
			text = "<- " + formatItem(item)
		case protocol.PrimaryAction, protocol.HolderAction:
			text = "-> " + formatItem(item)
		case protocol.Phase:
			text = "is " + item.String()
		default:
			text = fmt.Sprint(item)
		}
		fmt.Fprintf(out, "  %-7s %s\n", line.node, text)
	}
	m.trace = nil
	fmt.Fprintf(out, "  = %s\n", describeWorld(m))
}

func describeWorld(m *model) string {
	w := m.w
	primary, holder := "down", "down"
	if w.primary.run != down {
		primary = m.machine().Phase().String() + ", gate closed"
	}
	if w.primary.isOpen {
		primary = m.machine().Phase().String() + ", gate open"
	}
	if w.holder.run != down {
		holder = m.holderState().String()
	}
	return fmt.Sprintf("store at %d (%s), replica at %d (%s), record %s",
		w.store.position, primary, w.replica.position, holder, formatValue(reflect.ValueOf(m.expand(w.record))))
}

func formatItem(item any) string {
	return strings.TrimSuffix(reflect.TypeOf(item).Name()+formatValue(reflect.ValueOf(item)), "{}")
}

// formatValue omits fields that are zero, or the same in all traces.
func formatValue(v reflect.Value) string {
	switch value := v.Interface().(type) {
	case protocol.Reason:
		return [...]string{"NewLog", "Failure", "StillBehind", "CaughtUp", "Settings", "Resumed"}[value]
	case protocol.Basis:
		return [...]string{"", "Current", "Stale", "Fetched", "Damaged"}[value]
	case protocol.Purpose:
		return [...]string{"ServeIfCurrent", "ServeEvenIfStale", "RestorePrimary"}[value]
	case protocol.FetchResult:
		return [...]string{"Complete", "Missing", "Failed", "Unreachable"}[value]
	case uint64:
		if step := protocol.NextLog(0); value > step { // the series of a log, and its number
			return fmt.Sprintf("%d.%d", value%step, value/step)
		}
	case state.Replica:
		v = reflect.ValueOf(state.Replica{Log: value.Log, Behind: value.Behind, Fenced: value.Fenced})
	}
	if v.Kind() != reflect.Struct {
		return fmt.Sprint(v.Interface())
	}
	var fields []string
	for i := range v.NumField() {
		name, field := v.Type().Field(i).Name, v.Field(i)
		isChoice := name == "Reason" || name == "Result"
		switch {
		case slices.Contains([]string{"Holder", "Store", "Request"}, name), field.IsZero() && !isChoice:
		case field.Kind() == reflect.Bool:
			fields = append(fields, name)
		default:
			fields = append(fields, name+":"+formatValue(field))
		}
	}
	return "{" + strings.Join(fields, " ") + "}"
}
