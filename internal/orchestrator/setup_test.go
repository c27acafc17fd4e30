package orchestrator_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"oneeffect/emulator/control"
	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/api"
	"oneeffect/internal/claim"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

// bench is an orchestrator on a real store; what it sends is kept.
type bench struct {
	*orchestrator.Orchestrator
	*api.Server
	t    *testing.T
	ctx  context.Context // of the requests; nil: one that says nothing
	hub  *control.Hub
	dead deadLetters

	mu   sync.Mutex // guards the rest against the relay's goroutine
	sent []message.Message
	fail error // what Send answers
}

func (b *bench) send(_ context.Context, m message.Message) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.fail == nil {
		b.sent = append(b.sent, m)
	}
	return b.fail
}

func (b *bench) failSends(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fail = err
}

func inBubble(t *testing.T, test func(t *testing.T, b *bench)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &bench{t: t, hub: control.New()}
		server := emulator.New(b.hub, emulator.Options{})
		db, err := cosmos.Open(cosmos.Options{Endpoint: "http://cosmos.example", Key: emulator.EmulatorKey, ApplicationID: "orchestrator", Transport: server.Transport()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			b.hub.Close()
			db.Close()
			if err := server.Close(); err != nil {
				t.Error(err)
			}
		}()
		if err := db.Setup(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.Orchestrator = &orchestrator.Orchestrator{
			Store: db.Executions(), Send: b.send,
			SendLater:    func(ctx context.Context, m message.Message, _ time.Time) error { return b.send(ctx, m) },
			ReplaySettle: 21 * time.Minute,
			SendTimeout:  20 * time.Second, RelayAge: 30 * time.Second, RelayPeriod: 30 * time.Second, MaxMessage: 8 << 10,
			Claims: &claim.Manager{
				Store: db.Claims(), Process: "orchestrator/" + claim.Nonce(), Timeout: 10 * time.Second,
				Policy: claim.Policy{Lease: lease, ChallengerMargin: 5 * time.Second, Retention: 30 * 24 * time.Hour},
			},
			DeadLetters:  &b.dead,
			ReconcileAge: 15 * time.Minute, ReconcilePeriod: 5 * time.Minute,
			Log: slog.New(slog.DiscardHandler),
		}
		b.Server = api.New(b.Orchestrator, api.Options{Views: db.Executions(), Types: db.Types(), FollowPeriod: time.Second, FollowWindow: time.Hour})
		test(t, b)
	})
}

// read is the JSON of an answer, whose status must be the one that is wanted.
func read[T any](t *testing.T, w *httptest.ResponseRecorder, status int) T {
	t.Helper()
	var v T
	if err := json.Unmarshal(w.Body.Bytes(), &v, json.MatchCaseInsensitiveNames(true)); w.Code != status || err != nil {
		t.Fatalf("%d, want %d: %s (%v)", w.Code, status, w.Body, err)
	}
	return v
}

func (b *bench) ask(method, path, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	if b.ctx != nil {
		r = r.WithContext(b.ctx)
	}
	w := httptest.NewRecorder()
	b.Handler().ServeHTTP(w, r)
	describes(b.t, r, body, w)
	return w
}

// described is what the tests read of the document.
type described struct {
	Paths    map[string]map[string]operation `json:"paths"`
	compiler *jsonschema.Compiler
	mu       sync.Mutex // the compiler is not for several at once
	seen     map[string]bool
}

type parameter struct {
	Name string `json:"name"`
	In   string `json:"in"`
}

// saw takes down that a test was answered so.
func (d *described) saw(path, method string, status int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seen[strings.ToUpper(strings.Replace(method, http.MethodHead, http.MethodGet, 1))+" "+path+" "+strconv.Itoa(status)] = true
}

var document = sync.OnceValues(func() (*described, error) {
	text, err := os.ReadFile("../api/openapi.json")
	if err != nil {
		return nil, err
	}
	d := &described{compiler: jsonschema.NewCompiler(), seen: map[string]bool{}}
	if err := json.Unmarshal(text, d); err != nil {
		return nil, err
	}
	whole, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	return d, d.compiler.AddResource("openapi.json", whole)
})

// valid holds a body to what the document says of it.
func (d *described) valid(schema map[string]any, body []byte) error {
	name, ok := schema["$ref"].(string)
	if !ok {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	s, err := d.compiler.Compile("openapi.json" + name)
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	if err != nil {
		return err
	}
	return s.Validate(value)
}

var (
	idInPath   = regexp.MustCompile(`^/v1/executions/[^/]+`)
	typeInPath = regexp.MustCompile(`^/v1/types/[^/]+`)
	pathValues = strings.NewReplacer("{id}", "82f3", "{type}", "t")
)

// template returns a path as the document names it.
func template(path string) string {
	return typeInPath.ReplaceAllString(idInPath.ReplaceAllString(path, "/v1/executions/{id}"), "/v1/types/{type}")
}

// describes holds a request and its answer to the document.
func describes(t *testing.T, r *http.Request, sent string, w *httptest.ResponseRecorder) {
	t.Helper()
	d, err := document()
	if err != nil {
		t.Error(err) // not fatal: a test may ask in another goroutine
		return
	}
	path, ok := d.Paths[template(r.URL.Path)]
	if !ok {
		if w.Code != http.StatusNotFound && w.Code != http.StatusForbidden {
			t.Errorf("%s %s: answered %d, and is not described", r.Method, r.URL.Path, w.Code)
		}
		return
	}
	method, ok := path[strings.ToLower(strings.Replace(r.Method, http.MethodHead, http.MethodGet, 1))]
	if !ok {
		if w.Code != http.StatusMethodNotAllowed && w.Code != http.StatusForbidden {
			t.Errorf("%s %s: answered %d, and is not described", r.Method, r.URL.Path, w.Code)
		}
		return
	}
	answer, ok := method.Responses[strconv.Itoa(w.Code)]
	d.saw(template(r.URL.Path), r.Method, w.Code)
	for name := range r.URL.Query() {
		if !slices.ContainsFunc(method.Parameters, func(p parameter) bool { return p.In == "query" && p.Name == name }) && w.Code < 300 {
			t.Errorf("%s %s took the parameter %s, which is not described", r.Method, r.URL.Path, name)
		}
	}
	if !ok {
		t.Errorf("%s %s: %d is not described", r.Method, r.URL.Path, w.Code)
		return
	}
	if len(answer.Content) > 0 {
		said, ok := answer.Content[w.Header().Get("Content-Type")]
		if !ok {
			t.Errorf("%s %s: %d as %q is not described", r.Method, r.URL.Path, w.Code, w.Header().Get("Content-Type"))
		} else if err := d.valid(said.Schema, w.Body.Bytes()); err != nil {
			t.Errorf("%s %s: %d: %v\n%s", r.Method, r.URL.Path, w.Code, err, w.Body)
		}
	} else if w.Body.Len() > 0 {
		t.Errorf("%s %s: %d has a body", r.Method, r.URL.Path, w.Code)
	}
	rejectedItem := r.URL.Path == "/v1/batches" && strings.Contains(w.Body.String(), `"problem":`)
	if w.Code < 300 && sent != "" && !rejectedItem { // what was taken must be what the document says is taken
		if err := d.valid(method.RequestBody.Content["application/json"].Schema, message.UTF8([]byte(sent))); err != nil {
			t.Errorf("%s %s took %s: %v", r.Method, r.URL.Path, sent, err)
		}
	}
}

const created82f3 = `{"executionId":"82f3","type":"letter.print","payload":{"to":"Ada"}}`

func (b *bench) submit() (etag string) {
	b.t.Helper()
	w := b.ask(http.MethodPost, "/v1/executions", created82f3)
	if w.Code != http.StatusCreated {
		b.t.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Header().Get("ETag")
}

func (b *bench) stands() execution.Stored {
	b.t.Helper()
	return b.load(b.t, "82f3")
}

func (b *bench) claimedOf(id string, change func(*claim.Claim)) {
	b.t.Helper()
	print, err := claim.Fingerprint("letter.print", jsontext.Value(`{"to":"Ada"}`))
	if err != nil {
		b.t.Fatal(err)
	}
	c := claim.Claim{
		ID: id, Status: claim.StatusInProgress, Run: 1, Fence: 1, Owner: "worker-1/5f/77", W: "1", LeaseSeconds: 300, TaskType: "letter.print",
		Fingerprint: print, Starts: 1, FirstCallAt: time.Now(), TTL: 3600, Version: 1,
		Attempts: []claim.Attempt{{Fence: 1, Owner: "worker-1/5f/77", At: time.Now()}},
	}
	change(&c)
	if _, err := b.Claims.Store.Record(id).Create(b.t.Context(), c); err != nil {
		b.t.Fatal(err)
	}
}

// failed has the execution fail as its claim did.
func (b *bench) failed(reason string) {
	b.t.Helper()
	b.failedOf("82f3", reason)
}

func (b *bench) failedOf(id, reason string) {
	b.t.Helper()
	outcome := claim.EffectUnknown
	if reason == message.DownstreamRejected {
		outcome = claim.EffectNone
	}
	b.claimedOf(id, func(c *claim.Claim) {
		c.Status, c.Failure = claim.StatusFailed, &claim.Failure{Reason: reason, Description: "no paper", Outcome: outcome}
	})
	event, err := message.Failed{ExecutionID: id, Run: 1, Fence: 1, Reason: reason, Description: "no paper", Outcome: outcome}.Message(time.Now())
	if err != nil {
		b.t.Fatal(err)
	}
	if s := b.Handle(b.t.Context(), delivery.Delivery{Body: event.Body, Count: 1}); s.Action != delivery.Complete {
		b.t.Fatalf("%+v", s)
	}
}

// post sends a request, and checks the status and a text in the response.
func (b *bench) post(path, body string, status int, text string, header ...string) *httptest.ResponseRecorder {
	b.t.Helper()
	w := b.ask(http.MethodPost, path, body, header...)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		b.t.Errorf("POST %s %.80s: %d %.500s, want %d with %q", path, body, w.Code, w.Body, status, text)
	}
	return w
}

func (b *bench) view(id string) api.View {
	b.t.Helper()
	return read[api.View](b.t, b.ask(http.MethodGet, "/v1/executions/"+id, ""), http.StatusOK)
}

// dies puts a message into the dead-letter queue.
func (b *bench) dies(run int, payload, reason string) {
	b.t.Helper()
	task := message.Task{ExecutionID: "82f3", Run: run, Type: "letter.print", Payload: jsontext.Value(payload), Deadline: time.Now(), NotAfter: time.Now()}
	m, err := task.Message("82f3", time.Now())
	if err != nil {
		b.t.Fatal(err)
	}
	b.dead.all = append(b.dead.all, delivery.Dead{Sequence: int64(len(b.dead.all) + 1), MessageID: m.ID, Body: m.Body, Reason: reason, EnqueuedAt: time.Now(), DeliveryCount: 10})
}

// operation is one method of one path.
type operation struct {
	Parameters  []parameter `json:"parameters"`
	RequestBody struct {
		Content media `json:"content"`
	} `json:"requestBody"`
	Responses map[string]struct {
		Content media `json:"content"`
	} `json:"responses"`
}

// media is what a body of the document is like.
type media map[string]struct {
	Schema map[string]any `json:"schema"`
}
