package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"oneeffect/internal/wiring/process"
)

// environment points at a Service Bus and a Cosmos DB that are not running.
var environment = process.Environment{
	"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://127.0.0.1:1;SharedAccessKeyName=n;SharedAccessKey=k;UseDevelopmentEmulator=true",
	"COSMOS_KEY=a2V5",
	"ONEEFFECT_PROJECTOR_COSMOS_ENDPOINT=http://127.0.0.1:1",
}

// startProjector runs the command and returns the address that it printed.
func startProjector(t *testing.T) (address string, stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	reader, writer := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- run(ctx, []string{"-id=p", "-listen=127.0.0.1:0", "-store-timeout=200ms", "-settle-timeout=200ms"}, environment, writer, io.Discard)
		writer.Close()
	}()
	lines := bufio.NewScanner(reader)
	for lines.Scan() && lines.Text() != "ready" {
		address = strings.TrimPrefix(lines.Text(), "http ")
	}
	return address, func() error {
		cancel()
		return <-done
	}
}

func TestRun_IsLiveButNotReadyWithoutCosmos(t *testing.T) {
	address, stop := startProjector(t)
	for path, want := range map[string]int{"/livez": http.StatusOK, "/readyz": http.StatusServiceUnavailable, "/webhooks/unknown": http.StatusMethodNotAllowed, "/": http.StatusNotFound} {
		resp, err := http.Get("http://" + address + path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("GET %s: %d, want %d", path, resp.StatusCode, want)
		}
	}
	http.DefaultClient.CloseIdleConnections()
	if err := stop(); err != nil {
		t.Errorf("stop: %v", err)
	}
}

func TestRun_NamesTheFlagForAPortInUse(t *testing.T) {
	address, stop := startProjector(t)
	err := run(t.Context(), []string{"-id=p", "-listen=" + address, "-store-timeout=200ms", "-settle-timeout=200ms"}, environment, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "-listen") {
		t.Errorf("second projector on %s: %v, want an error about -listen", address, err)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}
