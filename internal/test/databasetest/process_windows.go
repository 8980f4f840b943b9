package databasetest

import (
	"os"
	"os/exec"
)

// killChildren does nothing, because childrenOf needs /proc.
func killChildren(*os.Process) {}

// setUser is not called, because Windows has no root.
func setUser(*exec.Cmd, uint32, uint32) {}
