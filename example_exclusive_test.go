package oneeffect_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"oneeffect"
)

type (
	accountChanged struct{ Account string }
	seats          struct{ Count int }
	seatsTask      = oneeffect.Task[accountChanged]
)

func registerSeats(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "seats.sync", syncSeats,
		oneeffect.WithExclusive(func(m accountChanged) string { return "account:" + m.Account }))
}

func syncSeats(wf *oneeffect.Workflow[accountChanged]) (seats, error) {
	path := "/accounts/" + url.PathEscape(wf.Payload.Account) + "/seats"
	bought, err := oneeffect.RunStep(wf, "read", oneeffect.ReadOnly(), func(ctx context.Context, t seatsTask) (s seats, _ error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://billing.example"+path, nil)
		if err != nil {
			return s, err
		}
		resp, err := t.HTTPClient.Do(req)
		if err := oneeffect.CheckResponse(resp, err); err != nil {
			return s, err
		}
		defer resp.Body.Close()
		err = json.NewDecoder(resp.Body).Decode(&s)
		return s, err
	})
	if err != nil {
		return seats{}, err
	}
	return oneeffect.RunStep(wf, "write", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t seatsTask) (seats, error) {
		return oneeffect.PostJSON[seats](ctx, t, "https://licences.example"+path, bought)
	})
}

// seatsAPIs stands in for both APIs, and prints each request.
func seatsAPIs() http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		fmt.Println(r.Method, r.URL.Path)
		_, _ = io.WriteString(w, `{"Count":5}`)
	}
}

// Two changes to one account arrive together. The second task reads only after the first has written.
func ExampleWithExclusive() {
	local := startLocal(ordersQueue("seats.sync"), seatsAPIs(), registerSeats) // a worker on emulators
	defer local.stop()

	for _, number := range []string{"17", "18"} {
		local.send(number, fmt.Sprintf(`{"number":%q,"account":"acme"}`, number))
	}
	local.waitUntilEmpty()
	// Output:
	// GET /accounts/acme/seats
	// POST /accounts/acme/seats
	// GET /accounts/acme/seats
	// POST /accounts/acme/seats
}
