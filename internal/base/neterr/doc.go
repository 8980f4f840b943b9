// Package neterr names the errors of sockets. Package syscall has constants such as ECONNREFUSED on Windows too, but Windows never returns them.
package neterr
