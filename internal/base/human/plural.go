package human

import "fmt"

// Number is the type of a count.
type Number interface {
	~int | ~int64 | ~uint32 | ~uint64
}

// Noun returns the form of a regular noun that follows n.
func Noun[N Number](n N, noun string) string { return choose(n, noun, noun+"s") }

// Count returns n followed by a regular noun, such as "1 job" or "2 jobs".
func Count[N Number](n N, noun string) string { return CountAs(n, noun, noun+"s") }

// CountAs is Count for words whose plural is not made by appending an s.
func CountAs[N Number](n N, one, many string) string {
	return fmt.Sprintf("%d %s", n, choose(n, one, many))
}

func choose[N Number](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}
