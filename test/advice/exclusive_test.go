package advice_test

import (
	"encoding/json"
	"html"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/support/prose"
)

// otherKey is the key of the order that otherPlaced sends.
const otherKey = "8"

// exclusive gives every order of the next deployment the same exclusive key, unless it has no address.
func exclusive(options ...oneeffect.Option) event {
	return with(append(options, oneeffect.WithExclusive(func(o order) string {
		if o.To == "" {
			return ""
		}
		return "account"
	}))...)
}

// refused checks that a command on the source fails, and names the way out.
func refused(line, names string) event {
	return func(o *operator) {
		if ok, out := o.run(line + o.source.flags); ok || !prose.Names(out, "exclusive key & "+names) {
			o.t.Fatalf("%s: want a refusal that names %q, got:\n%s", line, names, out)
		}
	}
}

var (
	// otherWaits places the other order, and makes the operator read its advice.
	otherWaits = event(func(o *operator) {
		otherPlaced(o)
		lookAtTask(otherKey)(o)
	})
	otherCompletes = event(func(o *operator) {
		o.await("the other order", func() bool {
			return prose.Names(o.mustRun("taskctl get "+otherKey+o.source.flags), "status & "+completed)
		})
	})
)

func playing(t *testing.T, s story, test func(*operator)) {
	t.Parallel()
	inWorld(t, queue, func(w *world) {
		o := &operator{world: w}
		for _, part := range s {
			part.play(o)
			time.Sleep(moment)
		}
		test(o)
	})
}

// shows checks that the output of a command on the source has each text.
func (o *operator) shows(line string, texts ...string) (output string) {
	o.t.Helper()
	output = o.mustRun(line + o.source.flags)
	for _, text := range texts {
		if !strings.Contains(output, text) {
			o.t.Errorf("%s does not show %q:\n%s", line, text, output)
		}
	}
	return output
}

func blocked() story {
	return story{exclusive(), deploy("!charge"), step("charge", losesResponse), placed, fixed, otherWaits}
}

func TestExclusive_WaiterNamesItsHolderAndIsNeverOverdue(t *testing.T) {
	playing(t, append(blocked(), pass(claim.OverdueAfter+claim.ExclusionWaitRefresh)), func(o *operator) {
		for _, out := range []string{
			o.shows("taskctl get 8", `"7"`, "taskctl get "+orderID), o.shows("taskctl find 8", `"7"`, "taskctl get "+orderID),
			o.shows("taskctl get 8 --output json", `"holder"`, `"7"`), o.shows("taskctl list --status all", orderID),
		} {
			if strings.Contains(out, "overdue") {
				o.t.Errorf("the waiter is overdue:\n%s", out)
			}
		}
		if out := o.shows("taskctl get 8"); !prose.Names(out, "effect & none") {
			o.t.Errorf("the waiter is in doubt:\n%s", out)
		}
		if out := o.shows("taskctl dead-letters list --output json", `"7"`); strings.Contains(out, `"8"`) {
			o.t.Errorf("the waiter is listed as overdue:\n%s", out)
		}
		o.shows("taskctl find "+orderID, "OutcomeUnknown")

		var view struct{ Holder *tasks.Holder }
		o.Must(json.Unmarshal([]byte(o.request("/v1/task?source=orders&key=8&messageType=order", nil)), &view))
		if h := view.Holder; h == nil || h.Claim != orderID || h.Key != orderKey || h.MessageType != "order" || h.Status != failed {
			o.t.Errorf("the console's API returns the holder %#v, want the failed order", h)
		}

		link := regexp.MustCompile(`class="holder">[^<]*<a [^>]*href="([^"]*)"[^>]*><bdi>7<`).FindStringSubmatch(html.UnescapeString(o.request(o.page, nil)))
		if link == nil {
			o.t.Fatalf("the console does not link to the holder:\n%s", o.request(o.page, nil))
		}
		for _, page := range []string{link[1], "/find?key=" + orderID} {
			if got := o.request(page, nil); !strings.Contains(got, `id="cancel"`) || strings.Contains(got, `id="discard"`) {
				o.t.Errorf("%s must offer a cancel of the holder, and no discard:\n%s", page, got)
			}
		}
		o.shows("taskctl cancel " + orderID + " --reason withdrawn")
		otherCompletes(o)
	})
}

func TestExclusive_HolderOfAnotherConsumerIsFound(t *testing.T) {
	playing(t, blocked()[:5], func(o *operator) {
		o.queue, o.configure = "retries", func(c *oneeffect.Config) { c.Consumer = "retries" }
		o.startWorker()
		o.sendTo(o.queue, &azservicebus.Message{Subject: &taskTypes[0], Body: []byte(`{"order":"8","to":"home"}`)})
		time.Sleep(2 * moment)
		o.command = "taskctl get 8 --queue retries"
		o.read()
		_, line, _ := strings.Cut(o.lines[0], ": taskctl ")
		if out := o.mustRun("taskctl " + line); !strings.Contains(out, "taskctl cancel 7 --queue orders") {
			o.t.Errorf("taskctl %s does not advise on the holder:\n%s", line, out)
		}

		// A hosted console may not serve the holder's source.
		hosted := queues.Source{Records: o.OpenCosmos("hosted").Finder(), Confined: true}
		waiter, err := hosted.Records.Claim(o.Context(), decoder.ClaimID(o.queue, taskTypes[0], otherKey))
		o.Must(err)
		h, err := hosted.HolderOf(o.Context(), &waiter.Claim)
		if want := (tasks.Holder{Relative: tasks.Relative{Claim: orderID, Status: failed}, Consumer: "orders"}); !reflect.DeepEqual(h, &want) {
			o.t.Errorf("got %#v and %v, want %#v", h, err, want)
		}
	})
}

// The dead letter of a task that keeps its key is not discarded (deadletter/O12). That of another message with its key is.
func TestExclusive_HolderIsNotDiscarded(t *testing.T) {
	playing(t, append(blocked(), orderTo("office")), func(o *operator) {
		for _, selection := range []string{"--sequence 1", "--all", "--all --yes", "--failure OutcomeUnknown", "--verdict 'outcome unknown'"} {
			refused("taskctl dead-letters discard "+selection+" --reason mistake", "cancel")(o)
		}
		if out := o.shows("taskctl dead-letters list", "OutcomeUnknown"); strings.Contains(out, "IdempotencyKeyReused") {
			o.t.Errorf("the conflicting message was not discarded:\n%s", out)
		}
	})
}

// A task that has freed its key is not replayed with the result of an earlier read (exclusive/X7).
func TestExclusive_StaleReadIsNotReplayed(t *testing.T) {
	playing(t, story{exclusive(), deploy("=read charge"), step("charge", rejects), placed, fixed}, func(o *operator) {
		for _, selection := range []string{"7", "7 --assert-not-applied --run 1"} {
			refused("taskctl dead-letters replay "+selection+" --reason fixed", "--new-key")(o)
		}
		o.run("taskctl dead-letters replay --verdict inert --reason fixed" + o.source.flags)
		o.shows("taskctl dead-letters replay --all --reason fixed", "skipped 1")
		time.Sleep(moment)
		if o.shows("taskctl dead-letters list", "inert", "DownstreamRejected"); o.effects() != "read" {
			o.t.Errorf("got the effects %q, want only the first read", o.effects())
		}
	})
}

// A repair with the same payload starts a task with a stale read again, alone or in bulk (exclusive/X7).
func TestExclusive_StaleReadStartsOver(t *testing.T) {
	for _, selection := range []string{`7 --payload {"to":"home","order":"7"}`, "--all --new-key", "--failure DownstreamRejected --verdict inert --new-key"} {
		t.Run(selection, func(t *testing.T) {
			playing(t, story{exclusive(), deploy("=read charge"), step("charge", rejects), placed, placed, fixed}, func(o *operator) {
				o.shows("taskctl dead-letters replay " + selection + " --reason fixed")
				time.Sleep(2 * moment)
				if o.shows("taskctl get 7", completed); o.effects() != "read read charge" {
					o.t.Errorf("got the effects %q, want one more read and one charge", o.effects())
				}
			})
		})
	}
}

func TestExclusive_AdviceWarnsOfFinishedSteps(t *testing.T) {
	for program, warns := range map[string]bool{"!charge": false, "=read !charge": true, "reserve !charge": true} {
		t.Run(program, func(t *testing.T) {
			playing(t, story{exclusive(), deploy(program), step("charge", losesResponse), placed}, func(o *operator) {
				if out := o.shows("taskctl get 7"); prose.Names(out, "finished steps & overwrite") != warns {
					o.t.Errorf("want a warning: %t, got:\n%s", warns, out)
				}
			})
		})
	}
}

// The cancel of a holder in doubt, and the advice on its waiters, give the time at which the key becomes free.
func TestExclusive_CancelNamesWhenTheKeyIsFree(t *testing.T) {
	const cancel = "taskctl cancel 7 --reason withdrawn"
	until := regexp.MustCompile(`key until ([\dTZ:-]+Z)`)
	t.Run("early", func(t *testing.T) {
		playing(t, story{exclusive(oneeffect.WithDeadline(time.Minute)), deploy("!charge"), step("charge", losesResponse), placed, fixed, otherWaits}, func(o *operator) {
			want := time.Now().Add(claim.DefaultReplayDelay)
			outputs := []string{o.shows(cancel), o.shows("taskctl get 8"), o.request(o.page, nil)}
			time.Sleep(3 * time.Minute)
			for _, out := range append(outputs, o.shows(cancel), o.shows("taskctl get 8", "DeadlinePassed", string(advice.ReplayWaits))) {
				found := until.FindStringSubmatch(out)
				if found == nil {
					o.t.Fatalf("no time is named:\n%s", out)
				}
				if at, err := time.Parse(time.RFC3339, found[1]); err != nil || want.Sub(at).Abs() > time.Minute {
					o.t.Errorf("got %s, want about %v:\n%s", found[1], want, out)
				}
			}
		})
	})
	t.Run("after the replay delay", func(t *testing.T) {
		playing(t, append(blocked(), skip(replayDelay)), func(o *operator) {
			if out := o.shows(cancel); until.MatchString(out) {
				o.t.Errorf("the key is still held:\n%s", out)
			}
			otherCompletes(o)
		})
	})
}

// A worker that cannot read a holder's scheduled message does not name its claim. That dead letter stays too (deadletter/O12).
func TestExclusive_UnreadableHolderIsNotDiscarded(t *testing.T) {
	otherSettings := event(func(o *operator) { o.configure = func(c *oneeffect.Config) { c.Key = ".body.missing" } })
	playing(t, story{exclusive(), deploy("charge ~nap ship"), placed, otherSettings, workerRuns, pass(5 * time.Minute)}, func(o *operator) {
		o.shows("taskctl dead-letters list", "InvalidMessage")
		refused("taskctl dead-letters discard --failure InvalidMessage --yes --reason unreadable", "cancel")(o)
	})
}
