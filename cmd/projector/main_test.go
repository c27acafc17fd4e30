package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"oneeffect/internal/process"
)

// environment is that of a projector whose broker and store are not there.
var environment = process.Environment{
	"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://127.0.0.1:1;SharedAccessKeyName=n;SharedAccessKey=k;UseDevelopmentEmulator=true",
	"COSMOS_KEY=a2V5",
	"ONEEFFECT_PROJECTOR_COSMOS_ENDPOINT=http://127.0.0.1:1",
}

// running is a projector whose broker and store are not there, and its address.
func running(t *testing.T) (address string, stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	reader, writer := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, []string{"-id=p", "-listen=127.0.0.1:0", "-store-timeout=200ms", "-settle-timeout=200ms"}, environment, writer, io.Discard)
		writer.Close()
	}()
	lines := bufio.NewScanner(reader)
	for lines.Scan() && lines.Text() != "ready" {
		address = strings.TrimPrefix(lines.Text(), "http ")
	}
	return address, func() error {
		cancel()
		return <-ended
	}
}

func TestAProjectorWithoutItsStoreLivesAndIsNotReadyAndEndsWell(t *testing.T) {
	address, stop := running(t)
	for path, want := range map[string]int{"/livez": http.StatusOK, "/readyz": http.StatusServiceUnavailable, "/webhooks/nobody": http.StatusMethodNotAllowed, "/": http.StatusNotFound} {
		answer, err := http.Get("http://" + address + path)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != want {
			t.Errorf("GET %s: %d, want %d", path, answer.StatusCode, want)
		}
	}
	http.DefaultClient.CloseIdleConnections()
	if err := stop(); err != nil {
		t.Errorf("its end: %v", err)
	}
}

func TestAPortInUseIsNamedWithItsRemedy(t *testing.T) {
	address, stop := running(t)
	err := run(t.Context(), []string{"-id=p", "-listen=" + address, "-store-timeout=200ms", "-settle-timeout=200ms"}, environment, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "-listen") {
		t.Errorf("second on %s: %v, want an error about -listen", address, err)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}
