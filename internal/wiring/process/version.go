package process

import (
	"reflect"
	"runtime/debug"
	"strings"
	_ "unsafe" // for go:linkname

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// SourceVersion is the version of this source tree. It is used if Go's build information has no version, as when a
// replace directive points at a directory. Change it with each release. "oneeffect upgrade" reads this declaration from
// a source tree, and takes a tree without it for an older release.
const SourceVersion = "v0.9.0"

// version is set by the linker; see Dockerfile. Users' Dockerfiles name it too, and the linker ignores a name that it
// does not know, so its symbol does not follow the path of this package.
//
//go:linkname version oneeffect/internal/process.version
var version string

// libraryModule is the module path of oneeffect, which "make rename" changes.
var libraryModule = strings.TrimSuffix(reflect.TypeFor[Build]().PkgPath(), "/internal/wiring/process")

// VersionVariable returns the name by which the linker's -X flag sets the program's version.
func VersionVariable() string { return libraryModule + "/internal/process.version" }

// Build identifies the code of a process.
type Build struct {
	Version  string // the program's version: as set by the linker, or else that of its main module
	Revision string // the program's VCS revision; empty if the build recorded none
	Library  string // the version of oneeffect
}

// Version returns the version of the running program.
func Version() string { return CurrentBuild().Version }

// CurrentBuild returns the Build of the running program.
func CurrentBuild() Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return buildOf(info, libraryModule, version)
}

// Registered returns the build information that a process stores in the registry of workers.
func (b Build) Registered() registry.Build {
	return registry.Build{Revision: b.Revision, Library: b.Library, MaxFormat: message.Format}
}

// buildOf extracts a Build from info. library is the module path of oneeffect. linked is the version that the
// linker has set, or "".
func buildOf(info *debug.BuildInfo, library, linked string) Build {
	b := Build{Version: info.Main.Version}
	if linked != "" {
		b.Version = linked
	} else if info.Main.Path == library && info.Main.Sum == "" { // in a checkout, Go knows the release only from a tag
		b.Version = SourceVersion
	}
	if info.Main.Path == library {
		b.Library = b.Version
	}
	for _, dependency := range info.Deps {
		if dependency.Path == library {
			b.Library = dependency.Version
			if dependency.Replace != nil {
				b.Library = dependency.Replace.Version
			}
		}
	}
	// Go and the Dockerfile use "devel" for a build that has no version.
	if b.Library == "" || strings.Trim(b.Library, "()") == "devel" {
		b.Library = SourceVersion
	}
	var changed string
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			b.Revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = "+changes"
		}
	}
	b.Revision += changed
	return b
}
