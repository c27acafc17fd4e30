package process

import (
	"runtime/debug"
	"testing"
)

func TestBuild_NamesTheProgramAndTheLibrary(t *testing.T) {
	const library = "example.com/team/oneeffect"
	program := func(version string, replace *debug.Module) debug.BuildInfo {
		return debug.BuildInfo{
			Main: debug.Module{Path: "example.com/shop", Version: "(devel)"},
			Deps: []*debug.Module{{Path: library + "-extras", Version: "v9.0.0"}, {Path: library, Version: version, Replace: replace}},
		}
	}
	own := debug.BuildInfo{Main: debug.Module{Path: library, Version: "(devel)"}}
	edited := program("v0.4.1", nil)
	edited.Settings = []debug.BuildSetting{{Key: "vcs.revision", Value: "abc"}, {Key: "vcs.modified", Value: "true"}}
	untagged := debug.BuildInfo{Main: debug.Module{Path: library, Version: "v0.0.0-20270102030405-abc+dirty"}, Settings: edited.Settings}
	downloaded := debug.BuildInfo{Main: debug.Module{Path: library, Version: "v0.4.2", Sum: "h1:x"}}
	for name, c := range map[string]struct {
		info   debug.BuildInfo
		linked string
		want   Build
	}{
		"a dependency":            {program("v0.4.1", nil), "", Build{"(devel)", "", "v0.4.1"}},
		"replaced by a fork":      {program("v0.0.0", &debug.Module{Path: "example.com/fork.git", Version: "v0.4.2"}), "", Build{"(devel)", "", "v0.4.2"}},
		"replaced by a directory": {program("v0.0.0", &debug.Module{Path: "../oneeffect", Version: "(devel)"}), "", Build{"(devel)", "", SourceVersion}},
		"a vendored directory":    {program("v0.0.0", &debug.Module{Path: "../oneeffect"}), "", Build{"(devel)", "", SourceVersion}},
		"a stamped program":       {edited, "v7", Build{"v7", "abc+changes", "v0.4.1"}},
		"a released binary":       {own, "v0.4.3", Build{"v0.4.3", "", "v0.4.3"}},
		"a checkout":              {own, "", Build{SourceVersion, "", SourceVersion}},
		"a checkout without tags": {untagged, "", Build{SourceVersion, "abc+changes", SourceVersion}},
		"a downloaded module":     {downloaded, "", Build{"v0.4.2", "", "v0.4.2"}},
		"an image":                {own, "devel", Build{"devel", "", SourceVersion}},
	} {
		if got := buildOf(&c.info, library, c.linked); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
