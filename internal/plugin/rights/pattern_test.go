package rights

import "testing"

// A name that begins with $ must not open the topics of the broker.
func TestNamesAreNoSystemTopics(t *testing.T) {
	n := &names{mountpoint: "$SYS", client: "$SYS", user: "$SYS", hasUser: true}
	for _, placeholder := range []string{"%u", "%c", "%m"} {
		for _, pattern := range []string{placeholder + "/#", "$share/g/" + placeholder + "/#"} {
			for _, filter := range []string{"$SYS/#", "$share/g/$SYS/#"} {
				if n.coversFilter(pattern, filter) {
					t.Errorf("%s covers %s", pattern, filter)
				}
			}
		}
		if n.covers(placeholder+"/#", "$SYS/x") || !n.covers("below/"+placeholder, "below/$SYS") {
			t.Errorf("%s must be refused as the first level, and only there", placeholder)
		}
	}
}
