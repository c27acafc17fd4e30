package process

import "runtime/debug"

// version is set by the linker; see Dockerfile.
var version string

// Version returns the version set by the linker, or else the module version.
func Version() string {
	if version != "" {
		return version
	}
	if built, ok := debug.ReadBuildInfo(); ok {
		return built.Main.Version
	}
	return ""
}
