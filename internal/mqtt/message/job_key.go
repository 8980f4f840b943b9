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
