package devtool

import (
	"bufio"
	"context"
	"io"
	"regexp"
	"slices"
	"testing"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/test/fixture"
)

// The emulator runs inside "oneeffect dev", so dev must not exit while its data waits for taskctl upgrade.
func TestDev_WaitsForTheUpgradeOfItsData(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	folder := t.TempDir()
	data := "-data=" + folder
	_, stop := startDev(t, data)
	stop() // first, because a service that has not read the format yet would exit
	must(fixture.PutStoredItem(t.Context(), folder, "~format", `{"id":"~format","formatVersion":6,"ttl":-1}`))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reader, writer := io.Pipe()
	done := make(chan error, 1)
	go func() {
		defer writer.Close()
		done <- Tool{Stdout: writer, Stderr: writer}.Run(ctx, append(slices.Clone(freePorts), data))
	}()
	advice, upgraded := regexp.MustCompile(`COSMOS_KEY='(.+)' taskctl upgrade --cosmos-endpoint (\S+)`), false
	for lines := bufio.NewScanner(reader); lines.Scan(); {
		if command := advice.FindStringSubmatch(lines.Text()); command != nil {
			db, err := cosmos.Open(cosmos.Options{Key: command[1], Endpoint: command[2]})
			must(err)
			upgraded, err = db.Upgrade(ctx)
			db.Close()
			must(err)
		} else if lines.Text() == "ready" {
			cancel()
		}
	}
	if must(<-done); !upgraded {
		t.Error("dev started without the upgrade")
	}
}
