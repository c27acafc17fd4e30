package cosmos_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/emulator/broken"
	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
)

// world is the test fixture: an emulated account with the database "oneeffect", and an SDK client for it.
type world struct {
	t      *testing.T
	hub    *control.Hub
	server *cosmos.Server
	client *azcosmos.Client
}

func newWorld(t *testing.T) *world {
	t.Helper()
	return newWorldWith(t, cosmos.Options{})
}

func newWorldWith(t *testing.T, o cosmos.Options) *world {
	t.Helper()
	return newWorldOn(t, control.New(), o)
}

func newWorldOn(t *testing.T, hub *control.Hub, o cosmos.Options) *world {
	t.Helper()
	w := &world{t: t, hub: hub}
	broken.Break(t, w.hub)
	w.server = cosmos.New(w.hub, o)
	if *kept {
		w.server = must2(cosmos.Open(w.hub, o, t.TempDir()))(t)
	}
	t.Cleanup(func() {
		w.hub.Close()
		_ = w.server.Close()
	})
	w.client = w.connect("setup", cosmos.EmulatorKey)
	if _, err := w.client.CreateDatabase(t.Context(), azcosmos.DatabaseProperties{ID: "oneeffect"}, nil); err != nil {
		t.Fatal(err)
	}
	return w
}

// connect returns a client with the given application ID and with retries disabled.
func (w *world) connect(application, key string) *azcosmos.Client {
	w.t.Helper()
	return w.connectWith(application, key, policy.RetryOptions{MaxRetries: -1})
}

func (w *world) connectWith(application, key string, retries policy.RetryOptions) *azcosmos.Client {
	w.t.Helper()
	return w.connectOver(w.server.Transport(), application, key, retries)
}

func (w *world) connectOver(transport policy.Transporter, application, key string, retries policy.RetryOptions) *azcosmos.Client {
	w.t.Helper()
	credential, err := azcosmos.NewKeyCredential(key)
	if err != nil {
		w.t.Fatal(err)
	}
	client, err := azcosmos.NewClientWithKey("http://cosmos.test:8081/", credential, &azcosmos.ClientOptions{ClientOptions: azcore.ClientOptions{
		Transport: transport,
		Telemetry: policy.TelemetryOptions{ApplicationID: application},
		Retry:     retries,
	}})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(client.Close)
	return client
}

// container creates a container with the given partition key paths, and returns w.client's handle for it.
func (w *world) container(id string, paths ...string) *azcosmos.ContainerClient {
	w.t.Helper()
	return w.containerWith(azcosmos.ContainerProperties{
		ID: id, PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Paths: paths, Version: 2},
	})
}

func (w *world) containerWith(properties azcosmos.ContainerProperties) *azcosmos.ContainerClient {
	w.t.Helper()
	database, err := w.client.NewDatabase("oneeffect")
	if err != nil {
		w.t.Fatal(err)
	}
	if _, err := database.CreateContainer(w.t.Context(), properties, nil); err != nil {
		w.t.Fatal(err)
	}
	return w.on(w.client, properties.ID)
}

// on returns the client's handle for a container.
func (w *world) on(client *azcosmos.Client, container string) *azcosmos.ContainerClient {
	w.t.Helper()
	c, err := client.NewContainer("oneeffect", container)
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

func pk(text string) azcosmos.PartitionKey { return azcosmos.NewPartitionKeyString(text) }

// status returns the HTTP status of an SDK error, or 0 if it has none.
func status(err error) int {
	if refusal, ok := errors.AsType[*azcore.ResponseError](err); ok {
		return refusal.StatusCode
	}
	return 0
}

// headersOf returns the response headers of an SDK error, or nil if it has no response.
func headersOf(err error) http.Header {
	if refusal, ok := errors.AsType[*azcore.ResponseError](err); ok {
		return refusal.RawResponse.Header
	}
	return nil
}

func substatus(err error) string { return headersOf(err).Get("x-ms-substatus") }

func wantStatus(t *testing.T, err error, want int) {
	t.Helper()
	if got := status(err); got != want {
		t.Fatalf("got status %d (%v), want %d", got, err, want)
	}
}

func decode(t *testing.T, text []byte) map[string]any {
	t.Helper()
	var m map[string]any
	if err := json.Unmarshal(text, &m); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return m
}

func withBody() *azcosmos.ItemOptions {
	return &azcosmos.ItemOptions{EnableContentResponseOnWrite: true}
}

func ifMatch(etag azcore.ETag) *azcosmos.ItemOptions {
	return &azcosmos.ItemOptions{IfMatchEtag: &etag}
}

// query runs a query to completion and returns all results and the number of pages.
func query(t *testing.T, c *azcosmos.ContainerClient, sql string, key azcosmos.PartitionKey, o *azcosmos.QueryOptions) (results []string, pages int, err error) {
	t.Helper()
	pager := c.NewQueryItemsPager(sql, key, o)
	for pager.More() {
		page, err := pager.NextPage(t.Context())
		if err != nil {
			return results, pages, err
		}
		pages++
		for _, item := range page.Items {
			results = append(results, string(item))
		}
	}
	return results, pages, nil
}

func TestItem_CreateReadReplaceDelete(t *testing.T) {
	w := newWorld(t)
	c := w.container("claims", "/id")
	created := must2(c.CreateItem(t.Context(), pk("82f3"), []byte(`{"id":"82f3","n":1234567890123456789,"z":1,"a":1.50}`), nil))(t)
	if created.RawResponse.StatusCode != http.StatusCreated || len(created.Value) != 0 || created.ETag == "" || created.SessionToken == nil {
		t.Fatalf("create: %+v", created)
	}
	read := must2(c.ReadItem(t.Context(), pk("82f3"), "82f3", nil))(t)
	if read.ETag != created.ETag {
		t.Errorf("read etag %s, want %s", read.ETag, created.ETag)
	}
	if !strings.HasPrefix(string(read.Value), `{"id":"82f3","n":1234567890123456789,"z":1,"a":1.5,"_rid":`) {
		t.Errorf("want the fields in order, with only the doubles rewritten: %s", read.Value)
	}
	if body := decode(t, read.Value); body["_etag"] != string(read.ETag) || body["_attachments"] != "attachments/" {
		t.Errorf("system properties: %v", body)
	}
	replaced := must2(c.ReplaceItem(t.Context(), pk("82f3"), "82f3", []byte(`{"id":"82f3","n":2}`), withBody()))(t)
	if replaced.ETag == read.ETag || decode(t, replaced.Value)["n"] != 2.0 {
		t.Errorf("replace: %s %s", replaced.ETag, replaced.Value)
	}
	deleted := must2(c.DeleteItem(t.Context(), pk("82f3"), "82f3", nil))(t)
	if deleted.RawResponse.StatusCode != http.StatusNoContent {
		t.Errorf("delete: %d", deleted.RawResponse.StatusCode)
	}
	_, err := c.ReadItem(t.Context(), pk("82f3"), "82f3", nil)
	wantStatus(t, err, http.StatusNotFound)
}

// must2 returns a function that fails the test if err is not nil, and returns v otherwise. Use it as
// must2(f())(t).
func must2[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// A request that is signed with the wrong account key is rejected (cosmos/V5).
func TestAuth_RejectsWrongKey(t *testing.T) {
	w := newWorld(t)
	w.container("claims", "/id")
	intruder := w.connect("intruder", "d3Jvbmcga2V5")
	_, err := w.on(intruder, "claims").CreateItem(t.Context(), pk("1"), []byte(`{"id":"1"}`), nil)
	if err == nil || !strings.Contains(err.Error(), "401") {
		t.Fatalf("got %v, want 401", err)
	}
	if err := w.hub.Switch("cosmos.auth", true); err != nil {
		t.Fatal(err)
	}
	intruder = w.connect("intruder", "d3Jvbmcga2V5")
	if _, err := w.on(intruder, "claims").CreateItem(t.Context(), pk("1"), []byte(`{"id":"1"}`), nil); err != nil {
		t.Fatalf("with the switch off: %v", err)
	}
}

// lastRequest returns the latest request event in the emulator's event log.
func (w *world) lastRequest() control.Event {
	w.t.Helper()
	var last control.Event
	for _, e := range w.hub.Events(0) {
		if e.Kind == "request" {
			last = e
		}
	}
	return last
}
