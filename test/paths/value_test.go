package paths

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect"
	"oneeffect/emulator/control"
)

const (
	large, largest = 24_000, 1 << 20
	valuePrefix    = "~value:"
)

var (
	shipThenMail = steps(ship, mailAfterShip)
	// The compensation makes this a workflow, in Go and in YAML.
	shipThenMailOrRecall = steps(recallableShip, mailAfterShip)
	mailAllResults       = steps(ship, step{name: "mail", idempotent: true, request: "results: true"})
	mailIfParcel         = steps(ship, mailAfterShip.onlyIf(`.steps.ship.value.id == "parcel-7"`))
	mailed               = done("ship mail")
	recalled             = outcome{failed, "DownstreamRejected", "compensated", inert, "ship recall"}
)

// valueScenarios check that a later step gets a large result, or sends nothing (claim/C34).
var valueScenarios = []scenario{
	{name: "24 KB in a list", handler: shipThenMail, play: passesOn(large), want: mailed},
	{name: "24 KB in a workflow", handler: shipThenMailOrRecall, play: passesOn(large), want: mailed},
	{name: "1 MiB in a list", handler: shipThenMail, play: passesOn(largest), want: mailed},
	{name: "1 MiB in a workflow", handler: shipThenMailOrRecall, play: passesOn(largest), want: mailed},
	{name: "read by a condition", needs: needs(conditions), handler: mailIfParcel, play: passesOn(100_000), want: mailed},
	{name: "too large in a list", handler: shipThenMail, play: exceedsLimit, want: mailed},
	{name: "too large in a workflow", handler: shipThenMailOrRecall, play: exceedsLimit, want: mailed},
	{name: "too large for a condition", needs: needs(conditions), handler: mailIfParcel, play: exceedsLimit, want: mailed},
	{name: "deleted in a list", handler: shipThenMail, play: losesValue((*system).deleteValue), want: mailed},
	{name: "deleted in a workflow", handler: shipThenMailOrRecall, play: losesValue((*system).deleteValue), want: mailed},
	{name: "altered", handler: shipThenMail, play: losesValue((*system).alterValue), want: mailed},
	{
		name: "read by a compensation", handler: steps(recallableShip, mail), want: recalled,
		play: func(s *system) {
			s.api.script("mail", status(429), status(422))
			replies("ship", result(document(large)))(s)
			s.await("a")
			s.wantAfter("recall", "parcel-7")
		},
	},
	{
		name: "too large for a compensation", handler: steps(recallableShip, mail), want: recalled,
		play: func(s *system) {
			s.api.script("mail", status(422))
			replies("ship", result(document(largest+1)))(s)
			s.wantStopped("recall", 0, fmt.Sprint(largest+1))
			s.supplyShipment()
			s.wantAfter("recall", "parcel-7")
		},
	},
	{
		name: "sent with all results", needs: needs(conditions), handler: mailAllResults, want: done("ship"), // the mail's body names no order
		play: func(s *system) {
			replies("ship", result(document(largest+1)))(s)
			s.wantStopped("mail", 0, fmt.Sprint(largest+1))
			s.supplyShipment()
			want := `"ship":{"resultRef":"parcel-7","value":` + document(large) + `}`
			s.require(strings.Contains(s.wantCalls("mail", 1)[0].body, want), "the request lacks the result")
		},
	},
	{
		name: "returned by a poll", needs: needs(polling), handler: steps(polledShip, mailAfterShip), want: mailed,
		play: func(s *system) {
			startOperation(s, respondWith(`{"state":"done",`+document(100_000)[1:]))
			s.await("a")
			s.wantAfter("mail", "parcel-7")
		},
	},
	{
		name: "returned by a lookup", handler: steps(foundShip, mailAfterShip), want: mailed,
		play: func(s *system) {
			s.api.script("ship/lookup", respondWith(document(100_000)))
			replies("ship", loseResponse)(s)
			s.await("a")
			s.wantAfter("mail", "parcel-7")
		},
	},
	{
		name: "truncated response", needs: needs(conditions), handler: shipThenMail, want: mailed,
		play: func(s *system) {
			replies("ship", func(x *exchange) {
				x.w.Header().Set("Content-Length", fmt.Sprint(large))
				result(document(large)[:9000])(x)
			})(s)
			s.wantStopped("mail", 0, "9000")
			s.supplyShipment()
			s.wantAfter("mail", "parcel-7")
		},
	},
	{
		name: "unread response costs nothing", needs: needs(conditions), handler: steps(ship, mail.onlyIf(".steps.ship != null")), want: mailed,
		play: func(s *system) {
			small := s.requestsFor("small", document(100))
			s.require(s.requestsFor("a", document(large)) == small && s.requestsFor("b", document(largest+1)) == small, "a large response costs more than %d requests", small)
		},
	},
	{
		name: "plain task costs nothing", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			s.api.script("charge", result(document(large)))
			n := s.requestsFor("a", "")
			s.require(n == 2, "the task cost %d requests", n)
		},
	},
	{
		name: "too large for a step that reads only its payload", needs: needs(conditions), want: mailed,
		handler: steps(ship, step{name: "mail", idempotent: true, request: "json: '{order: (try .payload.order)}'"}),
		play:    replies("ship", result(document(largest+1))),
	},
	{
		name: "unreadable for a while", handler: shipThenMailOrRecall, want: mailed,
		play: func(s *system) {
			s.shipAndPostponeMail(large)
			disarm := s.arm(control.Rule{Match: control.Match{Service: "cosmos", Key: s.items(valuePrefix)[0]}, Do: "answer", Status: 503})
			time.Sleep(2 * time.Minute)
			s.wantCalls("mail", 1)
			disarm()
			s.await("a")
			s.wantOneKey("mail", 2)
		},
	},
	{
		name: "deleted during a sleep", needs: needs(workflows), want: mailed,
		handler: mailAfter(func(wf *flow) { wf.Sleep("nap", 2*day) }),
		play: func(s *system) {
			s.shipAndWait("sleeping")
			s.deleteValue()
			s.downtime(2 * day)
			s.wantStopped("mail", 0, fmt.Sprint(large))
			s.supplyShipment() // waits for an hour at most, so the sleep has not restarted
			s.wantAfter("mail", "parcel-7")
		},
	},
	{
		name: "beyond 256 KiB in all", needs: needs(workflows), handler: readDocuments(18, 16<<10), want: done("mail"),
		play: func(s *system) {
			replies("mail", status(429), ok)(s)
			s.await("a")
			s.wantItems(valuePrefix, 3) // the references count too, so the claim has room for 15
		},
	},
	{
		name: "beyond 16 MiB in all", needs: needs(workflows), handler: readDocuments(17, largest), slow: true,
		play: func(s *system) {
			s.submit("a")
			s.wantStopped("mail", 0, "16 MiB")
			s.wantItems(valuePrefix, 16)
		},
		want: outcome{failed, "WorkflowStopped", none, safe, ""},
	},
}

// document returns a result of exactly this size, which hardly compresses. Go encodes it to the same bytes.
func document(size int) string {
	const start, end = `{"id":"parcel-7","note":"`, `"}`
	const alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 !#$%'()*+,-./:;=?@[]^_`{|}~"
	random, note := rand.New(rand.NewPCG(1, 2)), make([]byte, size-len(start+end))
	for i := range note {
		note[i] = alphabet[random.IntN(len(alphabet))]
	}
	return start + string(note) + end
}

// respondWith responds with this JSON, and applies nothing.
func respondWith(text string) reply {
	return func(x *exchange) {
		x.w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(x.w, text)
	}
}

// mailAfter returns a workflow that ships, waits, and mails the parcel's id.
func mailAfter(wait func(*flow)) handler {
	return workflow(func(wf *flow) (resource, error) {
		parcel, err := ship.run(wf)
		if err != nil {
			return parcel, err
		}
		wait(wf)
		return oneeffect.RunStep(wf, mail.name, mail.idempotency(), func(ctx context.Context, t task) (resource, error) {
			t.Payload.After = parcel.ID
			return mail.call(nil)(ctx, t)
		})
	})
}

// readDocuments returns a workflow that mails if it gets back each of n results of this size.
func readDocuments(n, size int) handler {
	return workflow(func(wf *flow) (resource, error) {
		for i := range n {
			want := resource{ID: fmt.Sprint(10 + i), Note: strings.Repeat("x", size-len(`{"id":"10","note":""}`))}
			got, _ := oneeffect.RunStep(wf, want.ID, oneeffect.ReadOnly(), func(context.Context, task) (resource, error) { return want, nil })
			if got != want {
				return resource{}, fmt.Errorf("step %s has another result", want.ID)
			}
		}
		return mail.run(wf)
	})
}

// shipAndPostponeMail returns between two attempts, of which the second must read the result from Cosmos DB.
func (s *system) shipAndPostponeMail(size int) {
	s.api.script("mail", status(http.StatusTooManyRequests, "Retry-After", "20"), ok)
	replies("ship", result(document(size)))(s)
	s.awaitCalls("mail", 1)
	s.wantAfter("mail", "parcel-7")
}

func (s *system) shipAndWait(why string) {
	replies("ship", result(document(large)))(s)
	s.expectWaiting("a", time.Minute, why)
	s.wantItems(valuePrefix, 1)
}

func passesOn(size int) func(*system) {
	return func(s *system) {
		s.shipAndPostponeMail(size)
		s.await("a")
		s.wantOneKey("mail", 2)
	}
}

func exceedsLimit(s *system) {
	replies("ship", result(document(largest+1)))(s)
	s.wantStopped("mail", 0, fmt.Sprint(largest+1))
	_, err := s.resolve("a", resolution{ref: "parcel-7"})
	s.rejected("a resolve without a value", err)
	s.resolves("a", resolution{ref: "parcel-7", value: document(largest)})
	s.await("a")
	s.wantAfter("mail", "parcel-7")
}

func losesValue(lose func(*system)) func(*system) {
	return func(s *system) {
		s.shipAndPostponeMail(large)
		lose(s)
		s.wantStopped("mail", 1, fmt.Sprint(large))
		s.supplyShipment()
		s.wantOneKey("mail", 2)
	}
}

// wantStopped checks that the task "a" fails with these facts and the given number of calls for a route.
func (s *system) wantStopped(route string, calls int, facts ...string) {
	s.Helper()
	r := s.await("a")
	s.require(r.status == failed, "the task is %s", r.status)
	s.until("the dead letter", func() bool { return len(s.deadLetters()) > 0 })
	description := *s.deadLetters()[0].DeadLetterErrorDescription
	for _, fact := range facts {
		s.require(strings.Contains(description, fact), "the error lacks %q: %s", fact, description)
	}
	s.wantCalls(route, calls)
}

// supplyShipment resolves the step "ship" with a large value, and waits for the end of the task.
func (s *system) supplyShipment() {
	s.Helper()
	r := resolution{step: "ship", ref: "parcel-7", value: document(large)}
	s.resolves("a", r)
	if !s.path.queue { // on an existing queue, the first resolve has removed the dead letter
		s.resolves("a", r)
	}
	s.await("a")
	s.wantCalls("ship", 1)
}

// requestsFor completes a task, and counts the worker's requests for its claim and for any attachment.
func (s *system) requestsFor(order, shipment string) (n int) {
	s.Helper()
	time.Sleep(time.Second)
	mark := s.hub().Last()
	s.api.script("ship", result(shipment))
	s.submit(order)
	s.require(s.await(order).status == completed, "task %s did not complete", order)
	for _, e := range s.hub().Events(mark) {
		ofTask := e.Key == order || e.Key == claimID(order) || strings.HasPrefix(e.Key, valuePrefix) || e.Operation == "query"
		if ofTask && e.Service == "cosmos" && e.Kind == "request" && e.Client == s.worker.id {
			n++
		}
	}
	return n
}

// items returns the ids in the claims container that have a prefix.
func (s *system) items(prefix string) (ids []string) {
	for pages := s.openClaims().NewQueryItemsPager("SELECT VALUE c.id FROM c", azcosmos.NewPartitionKey(), nil); pages.More(); {
		page, err := pages.NextPage(s.Context())
		s.must(err)
		for _, item := range page.Items {
			var id string
			s.must(json.Unmarshal(item, &id))
			ids = append(ids, id)
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return !strings.HasPrefix(id, prefix) })
}

func (s *system) wantItems(prefix string, n int) []string {
	s.Helper()
	ids := s.items(prefix)
	s.require(len(ids) == n, "the items are %q, want %d", ids, n)
	return ids
}

func (s *system) deleteValue() {
	id := s.wantItems(valuePrefix, 1)[0]
	_, err := s.openClaims().DeleteItem(s.Context(), azcosmos.NewPartitionKeyString(id), id, nil)
	s.must(err)
}

func (s *system) alterValue() {
	id := s.wantItems(valuePrefix, 1)[0]
	var p azcosmos.PatchOperations
	p.AppendSet("/gzip", []byte("other"))
	_, err := s.openClaims().PatchItem(s.Context(), azcosmos.NewPartitionKeyString(id), id, p, nil)
	s.must(err)
}
