// Package namedpipe is the admin socket on Windows: a named pipe that only administrators and the broker's account can open.
//
// The path of the socket is a small file that contains the name of the pipe. Programs therefore find a broker by a path, as on Unix,
// however they spell that path. The name is random, so that no other user can take it before the broker starts.
//
// After a crash the file names a pipe that any user can create, and some directories let any user replace the file. So a client
// trusts neither. It checks the owner of the pipe before it sends anything, and it lets the server identify it, but not act as it.
package namedpipe
