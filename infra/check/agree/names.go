package agree

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	stage     = regexp.MustCompile(`(?m)^FROM .* AS ([a-z]+)$`)
	from      = regexp.MustCompile(`(?m)^(?:COPY --from=|FROM )([a-z]+)(?: |$)`)
	goImage   = regexp.MustCompile(`golang:([0-9.]+)-`)
	goVersion = regexp.MustCompile(`go-version: "([0-9.]+)"`)
	stamped   = regexp.MustCompile(`-X (oneeffect/[a-z/]+\.[a-z]+)=`)
	built     = regexp.MustCompile(`\./((?:cmd/)?[a-z]+)\b`)
)

// images checks that the Dockerfile builds every image of this project that a deployment uses, and that each
// service uses the right image.
func (w *world) images() error {
	dockerfile := w.tree["Dockerfile"]
	made := map[string]bool{}
	for _, m := range stage.FindAllStringSubmatch(dockerfile, -1) {
		made[m[1]] = true
	}
	for _, m := range from.FindAllStringSubmatch(dockerfile, -1) {
		if !made[m[1]] {
			w.problem("Dockerfile", "files are copied from %s, which is not a build stage", m[1])
		}
	}
	for _, t := range w.targets {
		for name, p := range t.processes {
			image, ours := strings.CutPrefix(p.image, "oneeffect/")
			image, _, _ = strings.Cut(image, ":")
			if (ours || t.file == composeFile) && !made[image] {
				w.problem(t.file, "%s runs the image %q, which the Dockerfile does not build", name, p.image)
			}
			if slices.Contains(Processes, name) {
				w.same(t.file, "the image of "+name, image, "its name", name)
			}
		}
	}
	w.programs(dockerfile)
	return nil
}

// programs checks that the Dockerfile builds existing packages, sets the version variable, and uses the same
// Go version as the GitHub workflows.
func (w *world) programs(dockerfile string) {
	if m := stamped.FindStringSubmatch(dockerfile); m == nil || !strings.Contains(w.text("internal/wiring/process"), "//go:linkname version "+m[1]+"\n") {
		w.problem("Dockerfile", "the build does not set the version variable: %v", m)
	}
	_, packages, _ := strings.Cut(dockerfile, "-o /out/")
	packages, _, _ = strings.Cut(packages, "\n\n")
	for _, m := range built.FindAllStringSubmatch(packages, -1) {
		if m[1] != "emulator" && w.text(m[1]) == "" {
			w.problem("Dockerfile", "build target %s is not a package", m[1])
		}
	}
	builder := goImage.FindStringSubmatch(dockerfile)
	for name, content := range w.tree {
		for _, m := range goVersion.FindAllStringSubmatch(content, -1) {
			if path.Dir(name) == ".github/workflows" && (builder == nil || m[1] != builder[1]) {
				w.problem(name, "go-version is %s, and the Dockerfile builds with %v", m[1], builder)
			}
		}
	}
}

// collectors checks that both Azure targets and the chart run the collector version that the tests use.
func (w *world) collectors() error {
	app, pod := w.targets[0].processes["collector"], w.target(azure).processes["collector"]
	if app == nil || pod == nil || app.image != pod.image || !strings.Contains(w.tree["infra/chart/values.yaml"], app.image+"\n") {
		w.problem(appsFile, "both targets and the chart must run the same collector image")
		return nil
	}
	_, version, _ := strings.Cut(app.image, ":")
	if !strings.Contains(w.tree["infra/collector/build/go.mod"], "exporter/azuremonitorexporter v"+version+"\n") {
		w.problem(appsFile, "the collector is %s, and another version was verified in infra/collector", version)
	}
	return nil
}

// text returns the concatenated Go source of a directory, without tests.
func (w *world) text(folder string) string {
	var all strings.Builder
	for _, name := range slices.Sorted(maps.Keys(w.tree)) {
		if path.Dir(name) == folder && strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") {
			all.WriteString(w.tree[name])
		}
	}
	return all.String()
}
