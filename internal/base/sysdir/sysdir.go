// Package sysdir names the places in which the broker and mqadmin expect the files of an installed broker.
package sysdir

// UnixData is the data directory on Unix. Releases before 0.5.0 used it on Windows too.
const UnixData = "/var/lib/mqadmin"
