package config

// ParseSize reads a size as the configuration file has it, such as 512 or 10MB.
func ParseSize(text string) (int64, bool) {
	v, _ := (&Setting{Type: TypeBytes}).parseBytes(text)
	n, ok := v.(int64)
	return n, ok
}
