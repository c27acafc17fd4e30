package yamlhandler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"strings"
	"sync"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
)

// Finding is Verify's conclusion about whether a downstream deduplicates repeated requests.
type Finding string

// The values of Finding.
const (
	Deduplicates Finding = "deduplicates"
	Duplicates   Finding = "does not deduplicate"
	Inconclusive Finding = "cannot tell"
)

// Verification reports how a downstream responded to one request, sent repeatedly.
type Verification struct {
	Finding Finding `json:"finding"`
	Reason  string  `json:"reason"`
	Trials  []Trial `json:"requests"`
}

// Trial is the result of one of the requests that Verify sends with the same idempotency key.
type Trial struct {
	Concurrent bool   `json:"concurrent"`
	Status     int    `json:"status"`           // 0 if there was no response
	Ref        string `json:"ref,omitzero"`     // the id or URL of the result, or of the operation that was accepted
	Error      string `json:"error,omitzero"`   // empty for a success
	Unknown    bool   `json:"unknown,omitzero"` // the outcome is unknown, so the request may have created another resource
}

// Verify tests whether the API honours idempotency keys. It repeats a call with one key, first concurrently and
// then sequentially, and compares the results. The concurrent requests come first, because a race between the
// API's check for a key and its storing of that key shows only while the key is new.
func (d Request) Verify(ctx context.Context, o Options, c handler.Call, concurrent, sequential int) (Verification, error) {
	if !d.Idempotent {
		return Verification{}, errors.New("the call has honoured: false, so it must not be repeated")
	}
	sent, err := d.Render(ctx, c)
	if err != nil {
		return Verification{}, err
	}
	h, err := d.caller(o)
	if err != nil {
		return Verification{}, err
	}
	v := Verification{Trials: make([]Trial, concurrent+sequential)}
	call := h.wrap(h.call)
	send := func(i int) {
		o := call(ctx, c)
		t := Trial{Concurrent: i < concurrent, Status: o.Status, Ref: cmp.Or(o.Result.Ref, o.Operation.Ref)}
		if o.Kind != handler.Applied && o.Kind != handler.Accepted {
			t.Error = o.Text()
			t.Unknown = o.Kind == handler.Unknown && (t.Status == 0 || t.Status != d.Statuses.InProgress)
		}
		v.Trials[i] = t
	}
	var group sync.WaitGroup
	for i := range concurrent {
		group.Go(func() { send(i) })
	}
	group.Wait()
	for i := range sequential {
		send(concurrent + i)
	}
	v.Finding, v.Reason = compareTrials(v.Trials, func(id string) bool { return sent.contains(id) || d.secrets.redact(id) != id })
	for i := range v.Trials {
		v.Trials[i].Ref = d.secrets.redact(v.Trials[i].Ref)
	}
	return v, ctx.Err()
}

// compareTrials judges from the results of Verify's requests whether the API honours idempotency keys, and explains
// why. inRequest reports whether an id in a response merely repeats a value from the request.
func compareTrials(trials []Trial, inRequest func(id string) bool) (Finding, string) {
	refs := map[string]int{}
	var ref string
	var successes, created, unknown int
	for _, t := range trials {
		if t.Unknown {
			unknown++
		}
		if t.Error != "" {
			continue
		}
		successes++
		if t.Status == http.StatusCreated {
			created++
		}
		if t.Ref != "" {
			ref = t.Ref
			refs[ref]++
		}
	}
	switch {
	case len(refs) > 1:
		return Duplicates, fmt.Sprintf("one key produced %d different results", len(refs))
	case successes == 0:
		return Inconclusive, "no request succeeded: correct the payload, URL or credentials"
	case unknown > 0:
		return Inconclusive, fmt.Sprintf("the outcome of %d of %d requests is unknown, and each may have created a resource", unknown, len(trials))
	case successes == 1:
		return Inconclusive, `only one request succeeded: if the other responses mean "already exists", match them in response.success`
	case created == 1:
		return Deduplicates, fmt.Sprintf("one of %d successful responses was 201 Created, and none named another resource", successes)
	case refs[ref] < successes:
		return Inconclusive, "the responses do not identify a resource: set result to the field that holds its id"
	case inRequest(path.Base(ref)):
		return Inconclusive, "the result repeats a value from the request: set result to an id that the API generates"
	}
	return Deduplicates, fmt.Sprintf("all %d successful responses named the same resource", successes)
}

// contains reports whether id appears as a whole value in the request. A very short id counts only at the end of the
// path or as a JSON string, since it may equal a number by chance.
func (r Rendered) contains(id string) bool {
	if len(id) < 3 {
		return strings.HasSuffix(r.URL, "/"+id) || strings.Contains(r.Body, `:"`+id+`"`)
	}
	whole := regexp.MustCompile(`(^|\W)(` + regexp.QuoteMeta(id) + `|` + regexp.QuoteMeta(httpcall.PercentEncode(id)) + `)(\W|$)`)
	return whole.MatchString(fmt.Sprintln(r.URL, r.Headers, r.Body))
}
