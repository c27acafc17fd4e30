package workersvc_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

func TestSendCheck_FollowsTheRoleAndSendsNothing(t *testing.T) {
	for name, test := range map[string]struct {
		operation string
		fault     control.Rule
		want      string // SendCheck.Rejected followed by SendCheck.Unknown, each printed as a list
		warnings  int
	}{
		"link rejected":  {"attach", control.Rule{Do: "answer", Condition: "amqp:unauthorized-access"}, "[missing retry] []", 1},
		"token rejected": {"put-token", control.Rule{Do: "answer", Status: http.StatusUnauthorized}, "[missing retry] []", 1},
		"throttled":      {"attach", control.Rule{Do: "answer", Condition: "com.microsoft:server-busy"}, "[missing] [retry]", 0},
	} {
		withOrders(t, func(t *testing.T, f *fixture.Fixture) {
			tool := services.Open(f, "tool")
			expectAfter := func(wait time.Duration, want string) {
				t.Helper()
				time.Sleep(wait)
				fleet, err := tool.Cosmos.Fleet(f.Context())
				f.Must(err)
				if c := fleet.Registrations[0].Workers[0].SendCheck; c == nil || fmt.Sprint(c.Rejected, c.Unknown) != want || !strings.Contains(c.Cause, "missing") {
					t.Errorf("%s: %+v, want %s", name, c, want)
				}
			}
			test.fault.Match = control.Match{Service: "servicebus", Operation: test.operation, Entity: "retry"}
			rule := f.Arm(test.fault)
			services.StartWorker(f, "a", func(c *workersvc.Config, _ *process.Deps) {
				c.Queue, c.Format, c.Key, c.SendTo = "orders", "json", ".body.id", "retry, orders,missing,retry,"
				c.Handlers = shipping(shipped)
			})
			expectAfter(20*time.Second, test.want)
			expectAfter(3*registry.Interval, test.want)
			f.Disarm(rule)
			expectAfter(2*registry.Interval, "[missing] []")
			if n := f.Log.Count("cannot send to a destination", "entity=retry", "Data Sender"); n != test.warnings {
				t.Errorf("%s: %d warnings, want %d", name, n, test.warnings)
			}
			for _, e := range f.Hub.Events(0) {
				if strings.HasPrefix(e.Kind, "enqueued") {
					t.Errorf("%s: the check sent a message: %+v", name, e)
				}
			}
		})
	}
}

func TestSendCheck_IncludesTheEventsTopicOnce(t *testing.T) {
	for _, sendTo := range []string{"", "topics/task-events"} {
		withOrders(t, func(t *testing.T, f *fixture.Fixture) {
			f.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "attach", Entity: "task-events"}, Do: "answer", Condition: "amqp:unauthorized-access"})
			services.StartWorker(f, "a", func(c *workersvc.Config, _ *process.Deps) {
				c.Queue, c.Format, c.Key, c.SendTo, c.EventsTopic = "orders", "json", ".body.id", sendTo, "task-events"
				c.Handlers = shipping(shipped)
			})
			time.Sleep(20 * time.Second)
			fleet, err := services.Open(f, "tool").Cosmos.Fleet(f.Context())
			f.Must(err)
			r := fleet.Registrations[0]
			if c := r.Workers[0].SendCheck; c == nil || fmt.Sprint(r.SendTo, c.Rejected) != "[task-events] [task-events]" {
				t.Errorf("with -send-to %q: registered %v, and found %+v", sendTo, r.SendTo, c)
			}
		})
	}
}

func TestSendCheck_RejectsInvalidLists(t *testing.T) {
	var many []string
	for i := range 65 {
		many = append(many, fmt.Sprint("q", i))
	}
	for _, list := range []string{strings.Join(many, ","), `["invoices"]`, "topics/", strings.Repeat("a", 300)} {
		if _, err := workersvc.Parse([]string{"-send-to", list}, nil, io.Discard); err == nil || !strings.Contains(err.Error(), "-send-to") {
			t.Errorf("%s: %v", list, err)
		}
	}
}

func TestSendCheck_AcceptsTheTemplatesSpelling(t *testing.T) {
	withOrders(t, func(t *testing.T, f *fixture.Fixture) {
		services.StartWorker(f, "a", func(c *workersvc.Config, _ *process.Deps) {
			c.Queue, c.Format, c.Key, c.SendTo = "orders", "json", ".body.id", "queues/retry,retry,Topics/eu~shipped,eu/shipped,topics~old"
			c.Handlers = shipping(shipped)
		})
		time.Sleep(time.Second)
		if got := fmt.Sprint(report(f, services.Open(f, "tool")).Workers[0].SendTo); got != "[eu/shipped retry topics/old]" {
			t.Error(got)
		}
	})
}
