package client

import (
	"os"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

func TestMain(m *testing.M) { os.Exit(machine.Isolate(m).Run()) }
