// Command recheck checks saved histories of the simulation again, without running a cluster.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mqadmin/mqadmin/internal/test/simulation/check"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

func main() {
	explains := flag.Bool("explain", false, "print the faults and findings of each history that fails or has a known defect")
	printsEvents := flag.Bool("events", false, "like -explain, but also print all events, including the brokers' logs")
	flag.Parse()
	if err := checkFiles(flag.Args(), *explains || *printsEvents, *printsEvents); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// listHistories replaces each directory by the histories in it.
func listHistories(args []string) (paths []string, err error) {
	for _, arg := range args {
		info, err := os.Stat(arg)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			paths = append(paths, arg)
			continue
		}
		names, err := fs.Glob(os.DirFS(arg), "*.json.gz")
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			paths = append(paths, filepath.Join(arg, name))
		}
	}
	if len(paths) == 0 {
		return nil, errors.New("no history found; usage: recheck [-explain | -events] PATH [PATH ...]")
	}
	return paths, nil
}

func checkFiles(args []string, explains, printsEvents bool) error {
	paths, err := listHistories(args)
	if err != nil {
		return err
	}
	var tally check.Tally
	var failure error
	for _, path := range paths {
		r, err := record.Load(path)
		if err != nil {
			return err
		}
		if printsEvents {
			for _, e := range r.Events {
				fmt.Println(e)
			}
		}
		result := check.Run(r)
		tally.Add(r, result)
		if len(result.Findings) > 0 {
			failure = errors.New("some histories have findings")
			fmt.Printf("%s: %s (%s)\n", path, result.Summary(), r.Plan)
		}
		if explains && len(result.Findings) > 0 {
			fmt.Println(check.Explain(r, result))
		}
	}
	fmt.Print(&tally)
	return errors.Join(failure, tally.CheckSensitivity())
}
