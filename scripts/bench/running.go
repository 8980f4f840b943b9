package main

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Running is a broker of any kind that already runs on this machine. It must accept anonymous clients.
type Running struct {
	Name, Address string
	// PID is the process whose CPU time and memory are read.
	PID int
}

// ParseRunning reads NAME=HOST:PORT,PID.
func ParseRunning(text string) (Running, error) {
	name, rest, _ := strings.Cut(text, "=")
	address, process, _ := strings.Cut(rest, ",")
	_, _, addressErr := net.SplitHostPort(address)
	pid, pidErr := strconv.Atoi(process)
	if name == "" || addressErr != nil || pidErr != nil || pid <= 0 {
		return Running{}, fmt.Errorf("%q is not of the form NAME=HOST:PORT,PID", text)
	}
	if slices.Contains([]string{Ours, Mosquitto, Mochi, NATS}, name) {
		return Running{}, fmt.Errorf("the benchmark starts a broker with the name %q itself; choose another name", name)
	}
	return Running{name, address, pid}, nil
}

// findRunning returns the running broker with that name.
func (l *Launcher) findRunning(name string) (Running, bool) {
	i := slices.IndexFunc(l.Running, func(r Running) bool { return r.Name == name })
	if i < 0 {
		return Running{}, false
	}
	return l.Running[i], true
}
