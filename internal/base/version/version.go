// Package version holds the version that is set in both programs at build time.
package version

import "runtime/debug"

// Version is set by the linker; "" when built without the Makefile.
var Version string

// String returns the stamped version, or that recorded by the Go tool, or "devel".
func String() string {
	if Version != "" {
		return Version
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		return recorded(info)
	}
	return unknown
}

const unknown = "devel"

// recorded returns the revision of the checkout that the program was built in, or the version of
// the module that `go install` fetched.
func recorded(info *debug.BuildInfo) string {
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return s.Value[:12]
		}
	}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	return unknown
}
