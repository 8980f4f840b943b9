//go:build !windows

package platform

// QueryService returns ErrNoService, because this system is not Windows.
func QueryService() (Service, error) { return Service{}, ErrNoService }
