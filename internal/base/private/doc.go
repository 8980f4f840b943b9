// Package private creates files and directories that other users cannot read. Windows ignores the mode of a new file, and by default
// lets every user read it, so there the file gets an access list: the system, administrators and the account of this process.
package private
