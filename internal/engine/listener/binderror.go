package listener

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

// BindError has the reason why a listener could not be opened, and a remedy.
type BindError struct {
	Key              Key
	Network, Address string
	Err              error
}

// Error names the address, the cause and the key to change.
func (e *BindError) Error() string {
	cause := e.Err
	if op, ok := errors.AsType[*net.OpError](e.Err); ok {
		cause = op.Err // without the address, which is named already
	}
	if sys, ok := errors.AsType[*os.SyscallError](cause); ok {
		cause = sys.Err // without "bind:"
	}
	return fmt.Sprintf("cannot listen on %s: %v: %s", e.Address, cause, e.remedy())
}

// Unwrap returns the error of the system.
func (e *BindError) Unwrap() error { return e.Err }

// remedy returns the remedy for the operator.
func (e *BindError) remedy() string {
	switch {
	case errors.Is(e.Err, platform.ErrAddressInUse) && e.Network == "unix":
		return fmt.Sprintf("stop the program that uses the socket or remove the file, or change %s", e.Key)
	case errors.Is(e.Err, platform.ErrAddressInUse):
		return fmt.Sprintf("stop the program that uses the port or set %s to another address", e.Key)
	case errors.Is(e.Err, platform.ErrAddressNotOnHost):
		return fmt.Sprintf("this host does not have that address; set %s to one of the host's addresses", e.Key)
	case errors.Is(e.Err, syscall.EACCES) && e.Network == "unix":
		return fmt.Sprintf("make the directory writable for the broker or change %s", e.Key)
	case errors.Is(e.Err, syscall.EACCES):
		return fmt.Sprintf("ports below 1024 need privileges (CAP_NET_BIND_SERVICE); set %s to a higher port", e.Key)
	case errors.Is(e.Err, syscall.ENOENT):
		return fmt.Sprintf("create the directory for the socket or change %s", e.Key)
	}
	return fmt.Sprintf("check %s", e.Key)
}
