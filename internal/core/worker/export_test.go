package worker

import (
	"context"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// These names give the test environment to former_test.go, which cannot be in this package because it imports
// package former.

type Env = env

var (
	WithEnv, TaskOfRun            = withEnv, taskOfRun
	Succeeded, TimedOut, Rejected = succeeded, timedOut, rejected
)

func (b *env) T() *testing.T                      { return b.t }
func (b *env) Hub() *control.Hub                  { return b.hub }
func (b *env) Calls() []message.Call              { return b.calls }
func (b *env) CallList() []string                 { return b.callList() }
func (b *env) Script(outcomes ...handler.Outcome) { b.script(outcomes...) }
func (b *env) Another(name string) *Worker        { return b.another(name) }
func (b *env) Arm(r control.Rule)                 { b.arm(r) }

func (b *env) Deliver(ctx context.Context, count int) delivery.Settlement {
	return b.deliver(ctx, count)
}
