package library_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/support/prose"
)

// tourDesk runs taskctl against tours, in real time.
type tourDesk struct {
	*tours
	env process.Environment
}

func openTourDesk(t *testing.T, configure func(*oneeffect.Config)) tourDesk {
	f := fixture.New(t, tourOptions(t))
	env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + f.ListenServiceBus(), "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + f.ListenHTTP(f.Cosmos)}
	return tourDesk{startTours(t, f, configure), env}
}

func (d tourDesk) run(line string) (code int, output string) {
	var out bytes.Buffer
	code = cli.Run(d.Context(), append(strings.Fields(line), "--queue="+tourQueue), d.env, &out, &out)
	return code, out.String()
}

func (d tourDesk) expect(line string, code int, want string, unwanted ...string) {
	d.t.Helper()
	got, out := d.run(line)
	if got != code || !prose.Names(out, want) || slices.ContainsFunc(unwanted, func(text string) bool { return prose.Names(out, text) }) {
		d.t.Errorf("%s: got exit %d and %s\nwant exit %d and %q, without %q", line, got, out, code, want, unwanted)
	}
}

func (d tourDesk) awaitLetters(claimIDs ...string) {
	d.t.Helper()
	for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if _, out := d.run("dead-letters list --output=json"); prose.Names(out, strings.Join(claimIDs, " | ")) {
			return
		} else if time.Since(start) > time.Minute {
			d.t.Fatalf("got %s, want dead letters of %q", out, claimIDs)
		}
	}
}

func TestTaskctl_OperatesOnChildrenByKeyOrID(t *testing.T) {
	t.Parallel()
	for _, typeFrom := range []string{"", decoder.NoType} {
		t.Run("type-from="+typeFrom, func(t *testing.T) {
			t.Parallel()
			d := openTourDesk(t, func(c *oneeffect.Config) { c.Type, c.TypeFrom = "tour", typeFrom })
			legs := []string{"train", "lost", "full", "visa", "invalid", "unhandled", "lost2"}
			parent := d.book(tourPlan{Guest: "kim", Legs: legs})
			if typeFrom == decoder.NoType {
				parent = decoder.ClaimID(tourQueue, "", "kim")
			}
			id := func(name string) string { return claim.ChildID(parent, slices.Index(legs, name)+1) }
			key := func(name string) string { return claim.ChildKey(parent, slices.Index(legs, name)+1, name) }
			d.await(id("train"), claim.StatusCompleted)
			d.await(id("full"), claim.StatusCancelled)
			d.await(id("visa"), claim.WaitSignal)
			d.awaitLetters(id("lost"), id("invalid"), id("unhandled"), id("lost2"))

			const ok, failed = command.ExitOK, command.ExitFailed
			d.expect("get kim", ok, "legs & 1 COMPLETED & 3 FAILED | taskctl get "+id("lost")+" | taskctl get "+id("unhandled"), "accepted", "taskctl get "+id("train"))
			d.expect("get kim --output=json", ok, `"FAILED": 3 | "needsOperator": true | `+key("lost"))
			d.expect("get "+key("lost")+" --message-type=tour", ok, "kim & taskctl get "+parent+" | taskctl resolve & --value | taskctl cancel & --assert-not-applied")
			d.expect("get "+id("full"), ok, "rejected & sold out")
			d.expect("get "+id("unhandled"), ok, "taskctl dead-letters replay")
			d.expect("find "+id("visa")+"/apply", ok, "taskctl signal "+key("visa"), "--early")
			d.expect("find "+claim.ChildKey(parent, 1, "other"), failed, "nothing", "--early")

			d.expect("erase "+key("train")+" --reason=r", failed, "parent & "+parent)
			d.expect("cancel "+key("lost"), failed, "unknown | taskctl get")
			d.expect("resolve "+key("lost")+" --result-ref=r --reason=r", failed, "--value")
			d.expect("resolve "+key("lost")+` --result-ref=r --reason=r --value={"Code":"byhand"}`, ok, "resolved")
			d.expect("signal "+key("visa")+" granted true", ok, "accepted")
			d.expect("dead-letters replay "+key("invalid")+` --reason=r --payload={"Legs":["bus"]}`, ok, "invalid")
			d.expect("dead-letters discard "+id("unhandled")+" --reason=r", ok, "parent & taskctl get")
			d.expect("cancel "+key("unhandled")+" --early", ok, "CANCELLED", "--message-type")
			d.fixed.Store(true)
			d.expect("dead-letters replay "+id("lost2")+" --assert-not-applied --run=1 --replay-settle=0s --reason=r", ok, "replayed")

			if result := d.await(parent, claim.StatusCompleted).Result.Value; !bytes.Contains(result, []byte("byhand")) || d.effects.Load() != 4 {
				t.Errorf("got the result %s after %d effects, want the resolved value and 4", result, d.effects.Load())
			}
			d.expect("get kim", ok, "legs & 2 CANCELLED & 5 COMPLETED | full & rejected", "next:")
			d.expect("erase kim --reason=r", ok, "children & 7")
		})
	}
}

// No resolve, assertion or new key applies to a step whose children are open (claim/C36).
func TestTaskctl_OnlyReplaysOrCancelsAFailedParent(t *testing.T) {
	t.Parallel()
	d := openTourDesk(t, func(*oneeffect.Config) {})
	parent := d.book(tourPlan{Guest: "kim", Legs: []string{"lost", "lost2", "train"}})
	missing := claim.ChildID(parent, 1)
	d.await(claim.ChildID(parent, 3), claim.StatusCompleted)
	d.awaitLetters(missing, claim.ChildID(parent, 2))
	d.lose(missing)
	d.awaitLetters(`"` + parent + `"`)

	d.expect("get kim", command.ExitOK, missing+" & MISSING | taskctl cancel | taskctl dead-letters replay", "taskctl resolve", "--assert-not-applied", "accepted")
	for _, line := range []string{"resolve kim --all --result-ref=r", "dead-letters replay kim --new-key", "dead-letters replay kim --assert-not-applied --run=1"} {
		d.expect(line+" --reason=r", command.ExitFailed, "waits for children")
	}
	d.expect("dead-letters replay "+missing+" --assert-not-applied --run=1 --reason=r", command.ExitFailed, "missing")
	d.expect("cancel kim --message-type=tour", command.ExitOK, "1 applied & 2 unknown | 2 removed", "accepted")
	d.expect("cancel kim --output=json", command.ExitOK, `childEffects | "unknown": 2`)
}
