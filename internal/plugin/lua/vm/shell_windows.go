package vm

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"syscall"
)

// newShellCommand sets the command line itself, because cmd.exe does not understand the escapes of package exec.
func newShellCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, cmp.Or(os.Getenv("ComSpec"), "cmd.exe"))
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /s /c "` + line + `"`}
	return cmd
}
