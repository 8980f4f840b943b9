package platform

import "errors"

// ServiceName is the name of the broker among the services and in the event log of Windows.
const ServiceName = "mqadmin"

// ErrNoService means that there is no such service.
var ErrNoService = errors.New("the service " + ServiceName + " is not installed")

// Service describes how Windows runs the broker as a service. Any user may read that.
type Service struct {
	// Args are the arguments, without the program.
	Args []string
	// Account is a name such as LocalSystem or NT SERVICE\mqadmin.
	Account string
}
