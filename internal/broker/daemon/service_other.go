//go:build !windows

package daemon

import (
	"context"
	"fmt"
	"io"
	"time"
)

var errNoService = fmt.Errorf("%w: this command is for Windows only; on Linux the packages install a systemd service", ErrUnsupported)

// Install registers a service on Windows.
func Install([]string, time.Duration) error { return errNoService }

// Uninstall removes the service of Install.
func Uninstall(context.Context) error { return errNoService }

// StartService starts the service of Install.
func StartService(context.Context) error { return errNoService }

// StopService stops the service of Install.
func StopService(context.Context) error { return errNoService }

// Serve runs a program; on Windows that may be a service.
func Serve(ctx context.Context, errs io.Writer, run func(context.Context, io.Writer) int) int {
	return run(ctx, errs)
}
