// Command growth runs the benchmark of "make bench-growth".
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"syscall"

	"github.com/mqadmin/mqadmin/internal/test/growth"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	o := growth.Options{Rows: regexp.MustCompile("")}
	flag.StringVar(&o.Bin, "bin", "bin", "directory with broker and mqadmin")
	flag.TextVar(o.Rows, "rows", o.Rows, "regular expression that selects rows by their names")
	flag.Float64Var(&o.Scale, "scale", 1, "factor for both sizes")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return growth.Run(ctx, o, os.Stdout, os.Stderr)
}
