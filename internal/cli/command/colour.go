package command

// Colours of the output.
const (
	red    = "\x1b[1;31m"
	yellow = "\x1b[33m"
	cyan   = "\x1b[36m"
	plain  = "\x1b[0m"
)

// Colours are the values of --color.
func Colours() []string { return []string{"auto", "always", "never"} }

// colour reports whether to use color on a stream. --color has priority, then the environment, then whether the stream
// is a terminal.
func (f *Factory) colour(tty bool) bool {
	switch f.Color {
	case "always":
		return true
	case "never":
		return false
	}
	if f.Getenv == nil || f.Getenv("NO_COLOR") != "" {
		return false
	}
	for _, force := range []string{"CLICOLOR_FORCE", "FORCE_COLOR"} {
		if v := f.Getenv(force); v != "" && v != "0" {
			return true
		}
	}
	return tty && f.Getenv("TERM") != "dumb"
}

// Highlight colours a part of the result as a warning or as an error, if colours are in use.
func (f *Factory) Highlight(text string, isError bool) string {
	switch {
	case !f.colour(f.IO.OutTTY):
		return text
	case isError:
		return red + text + plain
	}
	return yellow + text + plain
}
