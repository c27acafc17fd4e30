package oneeffecttest

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/decode/jq"
)

// faultCounter counts the log lines that report an internal error of package jq.
type faultCounter struct{ atomic.Int32 }

func (c *faultCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), jq.ErrInternal.Error()) {
		c.Add(1)
	}
	return len(line), nil
}

func TestWorker_BacksOffAfterAnInternalErrorOfJQ(t *testing.T) {
	const broken = `[.payload] | _required(0; 0)` // makes package jq panic, by misusing its internal function
	for source, config := range map[string]oneeffect.Config{"orchestrator": {}, "existing queue": {Format: "json", Key: ".messageId", Type: "t"}} {
		for name, call := range map[string]string{
			"idempotent":         `idempotency: {honoured: true}, request: {url: "http://api", json: '` + broken + `'}`,
			"non-idempotent":     `idempotency: {honoured: false}, request: {url: "http://api", json: '` + broken + `'}`,
			"non-idempotent URL": `idempotency: {honoured: false}, request: {url: "http://api/{{ ` + broken + ` }}"}`,
		} {
			t.Run(source+"/"+name, func(t *testing.T) {
				var logged faultCounter
				config.HandlersYAML = []byte(`[{type: t, ` + call + `}]`)
				config.Logger = slog.New(slog.NewTextHandler(&logged, nil))
				Run(t, Options{Config: config, Downstream: &FakeAPI{}}, func(t *testing.T, s *System) {
					if config.Format == "" {
						s.Submit("t", "a")
					} else {
						s.Send(Message{Body: `{}`})
					}
					time.Sleep(10 * time.Minute)
					// The retry delay starts at two seconds and doubles, so about nine attempts fit into ten minutes.
					if n := logged.Load(); n < 7 || n > 12 {
						t.Errorf("%d attempts in ten minutes", n)
					}
					if len(s.DeadLetters()) > 0 || len(s.Calls()) > 0 {
						t.Errorf("dead letters %+v, calls %+v", s.DeadLetters(), s.Calls())
					}
				})
			})
		}
	}
}
