package jobkey

// Filter is a Bloom filter for keys, which spares most new keys a search in the store. Each key sets a few bits in two words, and most
// tests read only the first one. With as many keys as it was made for, it is wrong about one new key in 3,000. That has to be so rare
// because a key is tested against all filters of its window, and a search takes as long as several jobs.
type Filter []uint64

const (
	bitsPerKey    = 20
	probesPerWord = 5
)

// SizeFilter returns the memory of a filter for some keys, in bytes.
func SizeFilter(keys int) int { return 8 * (keys*bitsPerKey/64 + 1) }

// NewFilter returns an empty filter for some keys.
func NewFilter(keys int) Filter { return make(Filter, SizeFilter(keys)/8) }

// locate uses one half of a hash.
func (f Filter) locate(half uint64) (word *uint64, mask uint64) {
	for i := range probesPerWord {
		mask |= 1 << (half >> (6 * i) % 64)
	}
	return &f[(half>>32)*uint64(len(f))>>32], mask
}

// Add adds a key to a filter that is not nil.
func (f Filter) Add(key Hash) {
	for _, half := range [...]uint64{key.High, key.Low} {
		word, mask := f.locate(half)
		*word |= mask
	}
}

// MayHave returns false only for a key that was not added. The nil filter may have any key.
func (f Filter) MayHave(key Hash) bool { return f == nil || f.has(key.High) && f.has(key.Low) }

func (f Filter) has(half uint64) bool {
	word, mask := f.locate(half)
	return *word&mask == mask
}
