package jobkey

// Filter is a Bloom filter for keys, which spares most new keys a search in the store. Each key sets a few bits of a single word, so a
// test reads one cache line. With as many keys as it was made for, it is wrong about one new key in a hundred.
type Filter []uint64

const (
	bitsPerKey = 12
	probes     = 5
)

// SizeFilter returns the memory of a filter for some keys, in bytes.
func SizeFilter(keys int) int { return 8 * (keys*bitsPerKey/64 + 1) }

// NewFilter returns an empty filter for some keys.
func NewFilter(keys int) Filter { return make(Filter, SizeFilter(keys)/8) }

func (f Filter) locate(key Hash) (word *uint64, mask uint64) {
	for i := range probes {
		mask |= 1 << (key.Low >> (6 * i) % 64)
	}
	return &f[key.High%uint64(len(f))], mask
}

// Add adds a key to a filter that is not nil.
func (f Filter) Add(key Hash) {
	word, mask := f.locate(key)
	*word |= mask
}

// MayHave returns false only for a key that was not added. The nil filter may have any key.
func (f Filter) MayHave(key Hash) bool {
	if f == nil {
		return true
	}
	word, mask := f.locate(key)
	return *word&mask == mask
}
