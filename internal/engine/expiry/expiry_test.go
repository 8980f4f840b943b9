package expiry

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

type item struct {
	seq     uint64
	expires int64
}

func compareItems(a, b item) int { return cmp.Compare(a.seq, b.seq) }

// step reads at most limit items, and returns the list without those that it has dropped.
func step(s *Search, list []item, now int64, limit int) (left []item, read int) {
	from := s.Next(now, 0)
	continues := from != 0
	left = slices.DeleteFunc(list, func(it item) bool {
		if !continues || it.seq < from || read == limit {
			return false
		}
		if read++; it.expires != 0 && it.expires <= now {
			s.Drop(it.seq)
			return true
		}
		continues = s.Keep(it.seq, it.expires, now, true)
		return false
	})
	if continues && read == 0 {
		s.End(now)
	}
	return left, read
}

func TestNothingHasExpiredBeforeDueAt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, now, list := Search{}, int64(100), []item(nil)
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				it := item{seq: rapid.Uint64Range(1, 40).Draw(t, "seq")}
				if lifetime := rapid.Int64Range(0, 4).Draw(t, "lifetime"); lifetime > 0 {
					it.expires = now + lifetime
				}
				if at, exists := slices.BinarySearchFunc(list, it, compareItems); !exists {
					list = slices.Insert(list, at, it)
					s.Add(it.seq, it.expires)
				}
			},
			"wait":    func(*rapid.T) { now++ },
			"restart": func(*rapid.T) { s = Unknown(slices.MaxFunc(append([]item{{}}, list...), compareItems).seq) },
			"search":  func(*rapid.T) { list, _ = step(&s, list, now, 2) },
			"": func(t *rapid.T) {
				if slices.ContainsFunc(list, func(it item) bool { return it.expires != 0 && it.expires < s.DueAt() }) {
					t.Fatalf("%+v misses an item of %v", s, list)
				}
			},
		})
	})
}

func TestEqualLifetimesNeedNoWholePass(t *testing.T) {
	var s Search
	var list []item
	for seq := range uint64(1000) {
		list = append(list, item{seq + 1, int64(seq) + 1})
		s.Add(seq+1, int64(seq)+1)
	}
	if list, read := step(&s, list, 3, 1000); len(list) != 997 || read != 4 || s.DueAt() != 4 {
		t.Errorf("%d items are left, %d were read, and the next is due at %d", len(list), read, s.DueAt())
	}
}
