//go:build !windows

package winservice

// Query returns ErrNotInstalled, because this system is not Windows.
func Query() (Registration, error) { return Registration{}, ErrNotInstalled }
