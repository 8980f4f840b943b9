package cli

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

const columnsIntro = `# Columns

This page lists the columns that commands print in the machine-readable table formats. Flags can select other columns.
[Output formats](cli-output.md#commands) describes types and special cases.

The page is generated. To update it, run ` + "`UPDATE_GOLDEN=1 go test ./internal/cli -run Reference`" + `.

| Command | Columns |
|---|---|
`

// The reference has the header of the table that the first example of each command prints.
func TestColumnReferenceIsCurrent(t *testing.T) {
	page := bytes.NewBufferString(columnsIntro)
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
			f, out, stderr := clitest.SucceedingFactory(t, func(string, proto.Message) {})
			f.IO.In = strings.NewReader("password\n")
			if code := executeLine(t.Context(), f, newTree(f), strings.Fields(firstExample(cmd)+" --format=csv")); code != 0 {
				t.Errorf("%s: exit %d: %s", firstExample(cmd), code, stderr)
			}
			if header, err := csv.NewReader(out).Read(); err == nil {
				fmt.Fprintf(page, "| `%s` | %s |\n", firstExample(cmd), strings.Join(header, ", "))
			}
		})
	})
	clitest.Golden(t, "../../../docs/reference/columns.md", page.String())
}
