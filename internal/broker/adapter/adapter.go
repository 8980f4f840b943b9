// Package adapter connects the broker's components to the interfaces of the admin API and the HTTP status
// pages, where a component does not implement such an interface itself. An adapter only converts types and
// makes no decisions. Package broker creates the adapters.
package adapter

// choose returns the function that only checks in a dry run, and otherwise the one that makes the change.
func choose[F any](dryRun bool, check, change F) F {
	if dryRun {
		return check
	}
	return change
}
