package command

import (
	"runtime/debug"

	"oneeffect/internal/process"
)

// BuildInfo returns the version and VCS revision of this binary.
func BuildInfo() (version, revision string) {
	version, revision = "unknown", "unknown"
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return version, revision
	}
	version = process.Version()
	changed := ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = "+changes"
		}
	}
	return version, revision + changed
}
