package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// The project is built on these libraries by decision. A change must not replace one of them, whatever it gains.
func TestProgramsLinkTheRequiredLibraries(t *testing.T) {
	for program, libraries := range map[string][]string{
		".":         {"github.com/spf13/cobra", "google.golang.org/grpc", "github.com/olekukonko/tablewriter"},
		"../broker": {"github.com/spf13/cobra", "google.golang.org/grpc", "github.com/hashicorp/raft", "github.com/mochi-mqtt/server/v2"},
	} {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", program).Output()
		if err != nil {
			t.Fatalf("listing the dependencies of %s: %v", program, err)
		}
		for _, library := range libraries {
			if !slices.Contains(strings.Fields(string(out)), library) {
				t.Errorf("the program in %s does not link %s", program, library)
			}
		}
	}
}

// Pebble would add a third to the size of mqadmin, and milliseconds to each command.
func TestCommandLineLinksNoDatabase(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").Output()
	if err != nil || strings.Contains(string(out), "cockroachdb/pebble") {
		t.Errorf("mqadmin links Pebble, or its dependencies cannot be listed: %v", err)
	}
}

// Only the broker connects to the targets of sinks.
func TestCommandLineLinksNoKafkaClient(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").Output()
	if err != nil || strings.Contains(string(out), "franz-go") {
		t.Errorf("mqadmin links franz-go, or its dependencies cannot be listed: %v", err)
	}
}
