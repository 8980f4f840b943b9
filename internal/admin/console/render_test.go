package console

import "testing"

func TestAllPagesParse(t *testing.T) {
	for name, parse := range pages {
		if parse().Lookup("layout.html") == nil {
			t.Errorf("the page %s has no layout", name)
		}
	}
}
