//go:build !windows

package vm

import (
	"context"
	"os/exec"
)

func newShellCommand(ctx context.Context, line string) *exec.Cmd {
	return exec.CommandContext(ctx, "/bin/sh", "-c", line)
}
