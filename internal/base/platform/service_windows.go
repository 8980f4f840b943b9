package platform

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/windows"
)

// maxConfig is the documented size limit of the result of QueryServiceConfig, in bytes.
const maxConfig = 8 << 10

// QueryService returns the registration of the service. It does not use package mgr, which asks for the rights of an administrator.
func QueryService() (Service, error) {
	manager, err := windows.OpenSCManager(nil, nil, windows.SC_MANAGER_CONNECT)
	if err != nil {
		return Service{}, fmt.Errorf("connecting to the Windows service manager: %w", err)
	}
	defer func() { _ = windows.CloseServiceHandle(manager) }()
	service, err := windows.OpenService(manager, windows.StringToUTF16Ptr(ServiceName), windows.SERVICE_QUERY_CONFIG)
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return Service{}, ErrNoService
	} else if err != nil {
		return Service{}, fmt.Errorf("opening the service %s: %w", ServiceName, err)
	}
	defer func() { _ = windows.CloseServiceHandle(service) }()

	buffer := make([]byte, maxConfig)
	config := (*windows.QUERY_SERVICE_CONFIG)(unsafe.Pointer(&buffer[0]))
	if err := windows.QueryServiceConfig(service, config, maxConfig, new(uint32)); err != nil {
		return Service{}, fmt.Errorf("reading the configuration of the service %s: %w", ServiceName, err)
	}
	words, err := windows.DecomposeCommandLine(windows.UTF16PtrToString(config.BinaryPathName))
	if err != nil {
		return Service{}, fmt.Errorf("reading the command line of the service %s: %w", ServiceName, err)
	}
	return Service{Args: words[min(1, len(words)):], Account: windows.UTF16PtrToString(config.ServiceStartName)}, nil
}
