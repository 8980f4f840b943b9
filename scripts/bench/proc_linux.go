package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// cpuSeconds is the user and system time that a process has used, with all its
// threads, also those that have ended. Its CPU clock counts nanoseconds where
// /proc/PID/stat counts hundredths: 5,000 connects are some 20 of those.
func cpuSeconds(pid int) (float64, error) {
	const scheduled = 2 // CPUCLOCK_SCHED, see clock_getcpuclockid(3)
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid)<<3|scheduled, &t); err != nil {
		return 0, fmt.Errorf("CPU clock of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()).Seconds(), nil
}

// residentBytes is the memory of a process that is in RAM.
func residentBytes(pid int) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0, err
	}
	fields := bytes.Fields(b)
	if len(fields) < 2 {
		return 0, fmt.Errorf("/proc/%d/statm is short", pid)
	}
	pages, err := strconv.ParseInt(string(fields[1]), 10, 64)
	return pages * int64(os.Getpagesize()), err
}

// highWaterBytes is the most memory that a running process has had in RAM.
func highWaterBytes(pid int) (int64, error) {
	kib, err := readProcNumber(pid, "status", "VmHWM:")
	return kib << 10, err
}

// writtenBytes is what a running process has written to disks. It stays 0 on a file system in memory.
func writtenBytes(pid int) (int64, error) { return readProcNumber(pid, "io", "\nwrite_bytes:") }

// readProcNumber returns the number after a label in one of the files of a process.
func readProcNumber(pid int, file, label string) (n int64, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return 0, err
	}
	_, rest, _ := bytes.Cut(b, []byte(label))
	_, err = fmt.Sscan(string(rest), &n)
	return n, err
}

// peakBytes is the most memory that a process had which has ended.
func peakBytes(p *os.ProcessState) int64 {
	if u, ok := p.SysUsage().(*syscall.Rusage); ok {
		return u.Maxrss << 10
	}
	return 0
}

// dieWithUs makes the kernel end the child if this process is killed.
func dieWithUs(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
