package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"

	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
)

func TestForwardedDeadLetters_AreNamed(t *testing.T) {
	s := startSystem(t, func(c *broker.Config) {
		c.Queues = append(c.Queues, broker.QueueConfig{Name: "errors"}, broker.QueueConfig{Name: "orders", ForwardDeadLettersTo: "errors"},
			broker.QueueConfig{Name: "relay", ForwardTo: "errors"}, broker.QueueConfig{Name: "ordered", RequiresSession: true})
		c.Queues[0].ForwardDeadLettersTo = "errors"
	}, "")
	s.setUp(t)
	got := taskctl(t, s.env, "dead-letters", "list", "--queue", "orders")
	if got.code != command.ExitOK || got.errOut != "" {
		t.Errorf("list: %+v", got)
	}
	got = taskctl(t, s.env, "dead-letters", "list", "--queue", "orders", "--error-queue", "typo")
	if got.code != command.ExitFailed || !strings.Contains(got.errOut, "ForwardDeadLetteredMessagesTo") || !strings.Contains(got.errOut, "--error-queue") || strings.Contains(got.errOut, "permissions") {
		t.Errorf("list with a wrong destination: %+v", got)
	}
	if got := taskctl(t, s.env, "dead-letters", "list", "--queue", "relay"); got.code != command.ExitFailed || !got.names("ForwardTo") {
		t.Errorf("list of a queue that forwards its messages: %+v", got)
	}
	if got := taskctl(t, s.env, "dead-letters", "list", "--queue", "ordered"); got.code != command.ExitOK {
		t.Errorf("list of a session queue: %+v", got)
	}
	if got := taskctl(t, s.env, "doctor"); got.code != command.ExitOK || !strings.Contains(got.out, "ForwardDeadLetteredMessagesTo") {
		t.Errorf("doctor: %+v", got)
	}
}

func TestDoctor_WarnsOfAPartitionedQueue(t *testing.T) {
	s := startSystem(t, func(c *broker.Config) { c.Queues = nil }, "")
	s.setUp(t)
	manager, err := admin.NewClientFromConnectionString(fixture.ConnectionString, &admin.ClientOptions{ClientOptions: azcore.ClientOptions{Transport: s.Management()}})
	s.Must(err)
	_, err = manager.CreateQueue(t.Context(), "tasks", &admin.CreateQueueOptions{Properties: &admin.QueueProperties{EnablePartitioning: new(true)}})
	s.Must(err)
	if got := taskctl(t, s.env, "doctor"); got.lines("EnablePartitioning") != 1 {
		t.Errorf("doctor: %+v", got)
	}
}

func TestDeadLetters_WarnOfAPartitionedQueue(t *testing.T) {
	for sequence, want := range map[int64]bool{1<<48 - 1: false, 51<<48 + 1: true} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"deadLetters":[{"sequence":%d}]}`, sequence)
		}))
		defer server.Close()
		got := taskctl(t, process.Environment{}, "dead-letters", "list", "--orchestrator-url", server.URL)
		if got.code != command.ExitOK || strings.Contains(got.errOut, "partitioned") != want {
			t.Errorf("sequence number %d: %+v", sequence, got)
		}
	}
}
