package remedy

// AllowWideFilters is the command that makes the broker accept a filter of which the rules allow only some topics.
const AllowWideFilters = "mqadmin set allow_wide_subscriptions=on --all"

// AdviseOnRefusedFilter returns the advice that follows a warning about a subscription that the rules refuse.
func AdviseOnRefusedFilter(isWide bool) string {
	if isWide {
		return "to deliver the permitted topics, as mosquitto does, run: " + AllowWideFilters
	}
	return `to allow it, add a rule with "mqadmin acl add"`
}
