package conformance

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// update makes the tests write README.md.
var update = os.Getenv("UPDATE_GOLDEN") != ""

func TestMain(m *testing.M) {
	flag.Parse()
	code := machine.Isolate(m).Run()
	if shared.o != nil {
		shared.o.stop()
	}
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
