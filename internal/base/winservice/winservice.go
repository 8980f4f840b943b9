// Package winservice reads how the broker is registered as a Windows service. Any user may read that.
package winservice

import "errors"

// Name is the name of the broker among the services and in the event log of Windows.
const Name = "mqadmin"

// ErrNotInstalled means that there is no such service.
var ErrNotInstalled = errors.New("the service " + Name + " is not installed")

// Registration describes how Windows runs the service.
type Registration struct {
	// Args are the arguments, without the program.
	Args []string
	// Account is a name such as LocalSystem or NT SERVICE\mqadmin.
	Account string
}
