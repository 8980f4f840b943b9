// Package advice tests the advice of doctor and group inspect. For each kind in package finding, a row creates the
// condition, follows the advice as it is printed, and checks that the finding is gone and that no message was lost.
//
// Most rows run mqadmin against a simulated cluster. Rows that need the broker to notice changed files run it on real
// sockets and disks.
package advice
