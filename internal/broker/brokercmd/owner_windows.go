package brokercmd

import (
	"fmt"
	"io/fs"

	"golang.org/x/sys/windows"
)

// keepOwner gives a new file the access list of the one that it replaces. It would otherwise inherit that of its directory.
func keepOwner(path, former string, _ fs.FileInfo) error {
	descriptor, err := windows.GetNamedSecurityInfo(former, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return fmt.Errorf("reading the permissions of %s: %w", former, err)
	}
	list, _, err := descriptor.DACL()
	if err != nil {
		return nil //nolint:nilerr // the file system has no access lists
	}
	parts := windows.SECURITY_INFORMATION(windows.DACL_SECURITY_INFORMATION)
	if control, _, err := descriptor.Control(); err == nil && control&windows.SE_DACL_PROTECTED != 0 {
		parts |= windows.PROTECTED_DACL_SECURITY_INFORMATION
	}
	if err := windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, parts, nil, nil, list, nil); err != nil {
		return fmt.Errorf("cannot keep the permissions of %s: %w; run this command as an administrator", former, err)
	}
	return nil
}

// explainDeniedPath has no advice on Windows, where access lists decide and not the owner.
func explainDeniedPath(err error, _ ...string) error { return err }
