package cli

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

const columnsIntro = `# Columns

This page lists the columns that commands print in the [table formats](../guides/scripting.md#table-formats), in their order and with their types
in JSON. A column without a type is a string, and any column is null in a row to which it does not apply. A *time* is a string in RFC 3339.
The lists of sessions and of queued or retained messages have Unix milliseconds instead. [Commands](commands.md) explains the columns, and
Scripting has the [special cases](../guides/scripting.md#special-cases).

The page is generated. To update it, run ` + "`UPDATE_GOLDEN=1 go test ./internal/cli -run Reference`" + `.

## Default columns

| Command | Columns |
|---|---|
`

const selectableIntro = `
## Columns that flags select

| Command | Columns |
|---|---|
`

// The reference has the table that the first example of each command prints, and the table with all its column flags.
func TestColumnReferenceIsCurrent(t *testing.T) {
	defaults, selectable := bytes.NewBufferString(columnsIntro), bytes.NewBufferString(selectableIntro)
	t.Run("examples", func(t *testing.T) {
		t.Chdir(t.TempDir())
		for _, name := range []string{"vmq.passwd", "vmq.acl", "cluster.yaml"} {
			if err := os.WriteFile(name, []byte("\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		walk(Tree(), func(cmd *cobra.Command) {
			if !command.AsksBroker(cmd) || cmd.GroupID == compatSection || cmd.GroupID == manifestSection || cmd.Name() == "migrate" { // which needs a VerneMQ
				return
			}
			if pathOf(cmd) == "group work" { // it prints no table, and runs until it is interrupted
				return
			}
			example := firstExample(cmd)
			if columns := describeColumns(t, example); columns != "" {
				fmt.Fprintf(defaults, "| `%s` | %s |\n", example, columns)
			}
			if flags := listColumnFlags(cmd); flags != "" {
				fmt.Fprintf(selectable, "| `%s` | %s |\n", pathOf(cmd), describeColumns(t, example+flags))
			}
		})
	})
	clitest.Golden(t, "../../../docs/reference/columns.md", defaults.String()+selectable.String())
}

func listColumnFlags(cmd *cobra.Command) (flags string) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if flag.NoOptDefVal == kv.Column {
			flags += " --" + flag.Name
		}
	})
	return flags
}

// describeColumns returns the columns of a command line, or nothing if it prints no table.
func describeColumns(t *testing.T, line string) string {
	run := func(f *command.Factory, format string) int {
		f.IO.In = strings.NewReader("password\n")
		return executeLine(t.Context(), f, newTree(f), strings.Fields(line+" --format="+format))
	}
	f, out, stderr := clitest.SucceedingFactory(t, func(string, proto.Message) {})
	if code := run(f, "csv"); code != 0 {
		t.Errorf("%s: exit %d: %s", line, code, stderr)
	}
	header, err := csv.NewReader(out).Read()
	if err != nil {
		return ""
	}
	f, out, _ = clitest.SampleFactory(t)
	run(f, "jsonl") // a sample also has the fields that report a problem, so the exit code varies
	types := readTypes(out.Bytes())
	for i, column := range header {
		if kind, ok := types[column]; ok {
			header[i] += " *" + kind + "*"
		}
	}
	return strings.Join(header, ", ")
}

// readTypes returns the types of the columns that are not plain strings.
func readTypes(rows []byte) map[string]string {
	types := map[string]string{}
	for line := range bytes.Lines(rows) {
		var row map[string]any
		if json.Unmarshal(line, &row) != nil {
			continue
		}
		for column, value := range row {
			switch v := value.(type) {
			case bool:
				types[column] = "boolean"
			case float64:
				types[column] = "number"
			case string:
				if _, err := time.Parse(time.RFC3339, v); err == nil {
					types[column] = "time"
				}
			}
		}
	}
	return types
}
