package state

import "testing"

func TestSiblingsShareEqualRetainedMessages(t *testing.T) {
	m := newMaker()
	provisional, index := twoMembers(t, m)
	committed := provisional.Copy()
	committed.ShareWith(&provisional.View)
	for _, payload := range []string{"same", "other"} {
		c := m.from(1, retainedCmd("t", "same"))
		provisional.Apply(index, c)
		c.Op = retainedCmd("t", payload).GetOp()
		committed.Apply(index, c)
		index++
		a, _ := provisional.Retained("", "t")
		b, _ := committed.Retained("", "t")
		if (a == b) != (payload == "same") {
			t.Errorf("%s payload: shared is %t", payload, a == b)
		}
	}
}
