package devtool

import (
	"strings"
	"testing"

	"oneeffect/internal/call/yamlhandler"
)

func TestDemoHandlers_LoadWithoutAWarning(t *testing.T) {
	loaded, err := yamlhandler.Load("demo", strings.NewReader(demoHandlers), yamlhandler.Options{Getenv: func(string) string { return "http://localhost" }})
	if err != nil || len(loaded.Warnings) > 0 {
		t.Errorf("error %v, warnings %q", err, loaded.Warnings)
	}
}
