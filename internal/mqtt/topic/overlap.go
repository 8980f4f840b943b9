package topic

import "strings"

// Overlaps reports whether some name matches two valid filters.
func Overlaps(a, b string) bool {
	if isWildcardLevel(a[:1]) && b[0] == '$' || isWildcardLevel(b[:1]) && a[0] == '$' {
		return false
	}
	for {
		levelA, restA, hasMoreA := strings.Cut(a, "/")
		levelB, restB, hasMoreB := strings.Cut(b, "/")
		switch {
		case levelA == "#" || levelB == "#":
			return true
		case levelA != levelB && levelA != "+" && levelB != "+":
			return false
		case !hasMoreA || !hasMoreB: // "a/#" also matches "a"
			return hasMoreA == hasMoreB || restA == "#" || restB == "#"
		}
		a, b = restA, restB
	}
}

func isWildcardLevel(level string) bool { return level == "+" || level == "#" }
