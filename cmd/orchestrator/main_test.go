package main

import (
	"io"
	"net"
	"strings"
	"testing"

	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
)

// unavailable returns an environment whose Service Bus and Cosmos DB drop every connection.
func unavailable(t *testing.T) process.Environment {
	t.Helper()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			_ = c.Close()
		}
	}()
	return process.Environment{
		"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://" + listener.Addr().String() + ";SharedAccessKeyName=n;SharedAccessKey=k;UseDevelopmentEmulator=true",
		"COSMOS_KEY=a2V5",
		"ONEEFFECT_ORCHESTRATOR_COSMOS_ENDPOINT=http://" + listener.Addr().String(),
	}
}

func TestListen_PortInUseNamesTheFlag(t *testing.T) {
	first := start(t, nil, "-listen=127.0.0.1:0")
	err := orchestratorsvc.Main(t.Context(), []string{"-id=o", "-listen=" + first.address, "-store-timeout=200ms", "-settle-timeout=200ms"}, unavailable(t), io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "-listen") {
		t.Errorf("second orchestrator on %s: %v, want an error about -listen", first.address, err)
	}
	first.stop()
}
