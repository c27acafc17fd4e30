package oneeffect_test

import (
	"errors"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/registry"
	"oneeffect/internal/standalone"
)

// startUnrecorded starts a task whose message has the Subject "order 7". It prevents workers from recording that
// message type, so a signal's sender cannot compute the claim's id from it.
func (r *renewals) startUnrecorded(body string) {
	r.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Key: "~scopes"}, Do: "answer", Status: 403})
	sender, err := r.bus.NewSender("in", nil)
	r.Must(err)
	r.Must(sender.SendMessage(r.Context(), &azservicebus.Message{MessageID: new("7"), Subject: new("order 7"), Body: []byte(body)}, nil))
	time.Sleep(10 * time.Second)
}

func TestSignal_WakesAFormerClaimOfAnUnrecordedType(t *testing.T) { // claim/C30: a signal reaches a claim with a former id
	for _, typeFrom := range []string{"none", `"t"`} {
		for _, lag := range []time.Duration{time.Millisecond, 20 * time.Second} {
			withRenewals(t, func(r *renewals) {
				r.deploy("t", "")
				r.Must(r.Hub.SetLag("claims", control.Lag{Duration: control.Duration(lag)}))
				r.startUnrecorded(`{"month":1}`)
				r.Must(r.deploy("t", typeFrom).Signal(r.Context(), signalOf("cancel", "e1")))
				time.Sleep(2 * time.Minute)
				r.expect("order 7", "1/charge = too dear")
				if err := r.newWorker("t", typeFrom).Signal(r.Context(), signalOf("cancel", "e2")); !errors.Is(err, oneeffect.ErrSignalRejected) {
					r.t.Errorf("a new signal for the finished task: %v", err)
				}
				found, err := standalone.Find(r.Context(), r.OpenCosmos("taskctl").Finder(), []registry.Setup{{Consumer: "in"}}, "7")
				if err != nil || len(found) != 1 || found[0].Type != "order 7" {
					r.t.Errorf("a search for the key finds %v, %v", found, err)
				}
			})
		}
	}
}

// disconnectFor lets time pass without any connection, because months of keep-alive frames take long to simulate.
func (r *renewals) disconnectFor(d time.Duration) {
	r.stop()
	r.Must(r.bus.Close(r.Context()))
	time.Sleep(d)
	r.bus = r.ServiceBusSDK("test")
}

func TestSignal_OutlastsTheSleepOfAFormerClaimAndIsReadOnce(t *testing.T) {
	const day = 24 * time.Hour
	withRenewals(t, func(r *renewals) {
		r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
			wf.Sleep("trial", time.Duration(wf.Payload.Month)*30*day)
			return oneeffect.WaitForSignal[string](wf, "cancel", day)
		}
		r.deploy("t", "")
		r.startUnrecorded(`{"month":6}`)
		r.Must(r.deploy("t", "none").Signal(r.Context(), signalOf("cancel", "e1")))
		r.disconnectFor(180 * day)
		r.deploy("t", "none")
		r.expect("order 7", " = too dear")

		r.produce("7", `{"month":0}`)
		r.expect("", "") // the new task with the same key gets no signal
	})
}

func TestSignal_IsNotCopiedToTheFormerClaimOfAnotherMessage(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.deploy("t", "")
		r.startUnrecorded(`{"month":1,"note":"other"}`)
		w := r.deploy("t", ".body.note")
		r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
		r.startUnrecorded(`{"month":1,"note":"t"}`) // This message is dead-lettered: the claim id that it had under the earlier settings belongs to the first message.
		r.Must(w.Signal(r.Context(), signalOf("cancel", "e2")))
		if c := r.claim("order 7"); len(c.Signals) > 0 {
			r.t.Errorf("the task of type other got %v", c.Signals)
		}
	})
}
