package advice_test

import (
	"context"
	"html"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

// then joins events into one.
func then(events ...event) event {
	return func(o *operator) {
		for _, e := range events {
			e(o)
			time.Sleep(moment)
		}
	}
}

var (
	signalledAndStale = then(exclusive(), deploy("=read @withdraw charge"), step("charge", rejects), placed, run("taskctl signal 7 withdraw VALUE"))
	signalledLate     = event(func(o *operator) {
		fails, signal := then(deploy("remind @withdraw"), step("remind", rejects)), run("taskctl signal 7 withdraw VALUE")
		if o.source == orchestrator { // it rejects a signal for a failed execution, so the signal must overtake the failure
			then(fails, workerStops, placed, signal, workerRuns)(o)
		} else {
			then(fails, placed, signal)(o)
		}
	})
)

// names checks that a text has the facts, as prose.Names reads them.
func (o *operator) names(text, facts string) {
	o.t.Helper()
	if !prose.Names(html.UnescapeString(text), facts) {
		o.t.Errorf("want %q in:\n%s", facts, text)
	}
}

// needsForgetSignals checks that a replay fails and names the flag. A dry run need not fail.
func (o *operator) needsForgetSignals(line string) {
	o.t.Helper()
	if ok, out := o.run(line + o.source.flags); ok && !strings.Contains(line, "--dry-run") || !strings.Contains(out, "--forget-signals") {
		o.t.Fatalf("%s: want a refusal that names --forget-signals, got:\n%s", line, out)
	}
}

// A task that has received a signal, read or not, starts over only by itself and on request (deadletter/O13).
func TestSignals_BulkReplayLeavesASignalledTask(t *testing.T) {
	unread := then(exclusive(), deploy("=read charge @withdraw"), step("charge", rejects), placed, run("taskctl signal 7 withdraw VALUE"))
	for name, incident := range map[string]event{"read": signalledAndStale, "unread": unread} {
		t.Run(name, func(t *testing.T) {
			playing(t, story{incident, fixed}, func(o *operator) {
				for _, selection := range []string{"--all", "--failure DownstreamRejected --verdict inert"} {
					o.shows("taskctl dead-letters replay "+selection+" --new-key --reason fixed", "skipped 1", "signals")
					o.shows("taskctl dead-letters replay "+selection+" --new-key --forget-signals --reason fixed", "skipped 1", "signals")
				}
				for _, one := range []string{"7 --dry-run", "--key 7", "7"} {
					o.needsForgetSignals("taskctl dead-letters replay " + one + " --new-key --reason fixed")
				}
				time.Sleep(moment)
				if o.shows("taskctl get 7", failed); o.effects() != "read" {
					o.t.Errorf("got the effects %q, want only the first read", o.effects())
				}
				for _, one := range []string{"7 --dry-run", "--key 7 --dry-run", "7"} {
					o.shows("taskctl dead-letters replay "+one+" --new-key --forget-signals --reason fixed", "replayed")
				}
			})
		})
	}
}

func TestSignals_BulkCorrectionLeavesASignalledTask(t *testing.T) {
	playing(t, story{signalledLate, orderTo("office"), fixed}, func(o *operator) {
		o.shows("taskctl dead-letters replay --verdict '"+deadletter.PayloadConflict+"' --new-key --reason corrected", "skipped 1", "signals")
		if time.Sleep(moment); o.effects() != "" {
			o.t.Errorf("got the effects %q, want none", o.effects())
		}
	})
}

// A repair needs the same request, on either source (deadletter/O13).
func TestSignals_RepairNeedsTheFlag(t *testing.T) {
	for _, from := range onBoth {
		t.Run(from.name, func(t *testing.T) {
			t.Parallel()
			inWorld(t, from, func(w *world) {
				o := &operator{world: w}
				then(signalledLate, fixed)(o)
				const repair = "taskctl dead-letters replay 7 --payload '@FILE' --reason fixed"
				for _, line := range []string{repair + " --dry-run", repair} {
					o.needsForgetSignals(line)
				}
				if time.Sleep(moment); o.effects() != "" {
					o.t.Errorf("got the effects %q, want none", o.effects())
				}
				o.shows(repair + " --forget-signals")
				o.await("the repaired step", func() bool { return o.effects() == "remind:office" })
			})
		})
	}
}

// An edit in another tool cannot ask to forget signals, so the worker dead-letters it (claim/C33).
func TestSignals_EditedResubmitIsAConflict(t *testing.T) {
	playing(t, story{signalledLate, fixed}, func(o *operator) {
		bus := o.ServiceBusSDK("portal")
		receiver, err := bus.NewReceiverForQueue("orders", &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter})
		o.Must(err)
		letters, err := receiver.PeekMessages(o.Context(), 1, nil)
		o.Must(err)
		sender, err := bus.NewSender("orders", nil)
		o.Must(err)
		edited := letters[0].Message()
		edited.Body = []byte(repaired)
		o.Must(sender.SendMessage(o.Context(), edited, nil))
		if time.Sleep(moment); o.effects() != "" {
			o.t.Fatalf("got the effects %q, want none", o.effects())
		}
		o.command = "taskctl get 7" + o.source.flags
		follow(advice.Corrects, advice.Replay).play(o)
		o.await("the corrected step", func() bool { return o.effects() == "remind:office" })
	})
}

// A signal that arrives after the replay has read the claim is not forgotten either (deadletter/O13).
func TestSignals_LaterSignalRejectsTheStartOver(t *testing.T) {
	playing(t, story{exclusive(), deploy("=read charge @withdraw"), step("charge", rejects), placed, fixed}, func(o *operator) {
		conns := services.Open(o.Fixture, "tool")
		op := queues.Source{From: decoder.Source{Queue: "orders"}, Bus: conns.ServiceBus, Claims: conns.Cosmos.Claims(), Records: conns.Cosmos.Finder(), Timeout: time.Minute}
		ctx, cancel := context.WithTimeout(o.Context(), time.Minute)
		defer cancel()
		letter, err := op.Get(ctx, "1")
		o.Must(err)
		replay, err := letter.ReplayIn(deadletter.Scope{}, deadletter.ReplayOptions{NewKey: true, Reason: "fixed"}, 0)
		o.Must(err)
		o.shows("taskctl signal 7 withdraw VALUE")
		if err := letter.RecordRepair(ctx, op.Claims, time.Minute, replay); !prose.Names(errorText(err), "signal") {
			o.t.Errorf("got %v, want a rejection because of the signal", err)
		}
		stored, err := op.Records.Claim(ctx, letter.ClaimID)
		if o.Must(err); stored.Claim.Status != claim.StatusFailed || stored.Claim.PendingRepair() != nil {
			o.t.Errorf("the repair was recorded: %+v", stored.Claim)
		}
	})
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestSignals_UnreadOneIsNamedBeforeAReplay(t *testing.T) {
	const facts = `"withdraw" & repeats & "remind" & starts over`
	for _, from := range onBoth {
		t.Run(from.name, func(t *testing.T) {
			t.Parallel()
			inWorld(t, from, func(w *world) {
				o := &operator{world: w}
				signalledLate(o)
				for _, line := range []string{
					"get 7", "get 7 --output json", "find 7", "dead-letters show 7", "dead-letters replay 7 --dry-run",
					"dead-letters replay --all --dry-run", "dead-letters replay --failure DownstreamRejected --dry-run",
				} {
					o.names(strings.ReplaceAll(o.shows("taskctl "+line), `\"`, `"`), facts)
				}
				source := map[source]string{queue: "orders"}[from]
				o.names(o.request(o.pageOf(orderKey), nil), facts)
				o.names(o.request("/dead-letters?source="+source, nil), facts)
				o.names(o.request("/dead-letters/replay", url.Values{"source": {source}, "filter": {"{}"}}), facts)
				if o.effects() != "" {
					o.t.Errorf("got the effects %q, want none", o.effects())
				}
			})
		})
	}
}
