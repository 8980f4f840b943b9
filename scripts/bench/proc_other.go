//go:build !linux

package main

import (
	"errors"
	"os"
	"os/exec"
)

var errNoProc = errors.New("brokers are measured through /proc, which only Linux has")

func cpuSeconds(int) (float64, error) { return 0, errNoProc }

func residentBytes(int) (int64, error) { return 0, errNoProc }

func highWaterBytes(int) (int64, error) { return 0, errNoProc }

func writtenBytes(int) (int64, error) { return 0, errNoProc }

func peakBytes(*os.ProcessState) int64 { return 0 }

func dieWithUs(*exec.Cmd) {}
