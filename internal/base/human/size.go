package human

import (
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// sizeForm matches a size as VerneMQ's settings have it, and as the console prints it.
var sizeForm = regexp.MustCompile(`^(\d+(?:\.\d+)?) ?(|B|[KMGT]i?B|[kmgt]b)$`)

// ParseSize returns the number of bytes, and whether the text is a size.
func ParseSize(text string) (int64, bool) {
	parts := sizeForm.FindStringSubmatch(text)
	if parts == nil {
		return 0, false
	}
	power := 1 + strings.IndexByte("KMGT", strings.ToUpper(parts[2] + "B")[0])
	size, _ := new(big.Rat).SetString(parts[1]) // sizeForm has checked it
	size.Mul(size, big.NewRat(1<<(10*power), 1))
	whole := new(big.Int).Quo(size.Num(), size.Denom())
	if !whole.IsInt64() || power == 0 && !size.IsInt() {
		return 0, false
	}
	return whole.Int64(), true
}

// FormatSize returns a size in the largest unit up to GB that leaves no remainder.
func FormatSize(bytes int64) string {
	units := []string{"", "KB", "MB", "GB"}
	for bytes > 0 && bytes%1024 == 0 && len(units) > 1 {
		bytes, units = bytes/1024, units[1:]
	}
	return strconv.FormatInt(bytes, 10) + units[0]
}
