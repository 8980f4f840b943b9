// Command broker is a clustered MQTT broker.
package main

import (
	"context"
	"os"

	"github.com/mqadmin/mqadmin/internal/base/pipe"
	"github.com/mqadmin/mqadmin/internal/broker/brokercmd"
	"github.com/mqadmin/mqadmin/internal/cli"
)

func main() {
	stdio := brokercmd.Stdio{In: os.Stdin, Out: pipe.Wrap(os.Stdout), Err: pipe.Wrap(os.Stderr), Environ: os.Environ(), Commands: cli.Answer}
	os.Exit(brokercmd.Main(context.Background(), os.Args, stdio))
}
