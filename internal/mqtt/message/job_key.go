package message

// JobKeyProperty is the user property with the key that a publisher has given its job.
const JobKeyProperty = "job-key"

// FindJobKey returns the value of the first JobKeyProperty, or "". p may be nil.
func (p *Properties) FindJobKey() string {
	if p == nil {
		return ""
	}
	for _, u := range p.User {
		if u.Name == JobKeyProperty {
			return u.Value
		}
	}
	return ""
}

// KeyResult collects what the groups of a message have found out about its key.
type KeyResult struct {
	// Repeats counts the groups that have had the job before. First is the ID that it has got in one of them.
	Repeats int
	First   JobID
	// IsUnchecked says that the job is stored, but is not known yet to be new or a repeat.
	IsUnchecked bool
	// IsIgnored says that a group has taken the job without regard to its key.
	IsIgnored bool
}
