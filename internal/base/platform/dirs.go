// Package platform hides the differences between Unix and Windows: the places of an installed broker's files, files that other
// users cannot read, the errors of sockets, and the registration as a service.
package platform

// UnixDataDir is the data directory on Unix. Releases before 0.5.0 used it on Windows too.
const UnixDataDir = "/var/lib/mqadmin"
