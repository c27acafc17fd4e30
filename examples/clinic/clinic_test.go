package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

var (
	config   = consumeClinic(oneeffect.Config{})
	testURLs = apis{payments: "https://payments.example", texts: "https://texts.example"}
)

// newDatabase returns an empty database with all tables: a SQLite file or, if TEST_DATABASE_URL is set, a schema in
// PostgreSQL. Call it in the test's virtual time.
func newDatabase(t *testing.T) database {
	t.Helper()
	address, schema := os.Getenv("TEST_DATABASE_URL"), "test_"+strings.ToLower(rand.Text())
	if address != "" {
		parsed, err := url.Parse(address)
		must(t, err)
		query := parsed.Query()
		query.Set("search_path", schema)
		parsed.RawQuery = query.Encode()
		address = parsed.String()
	}
	store, err := openDatabase(address, filepath.Join(t.TempDir(), "clinic.db"))
	must(t, err)
	t.Cleanup(func() { must(t, store.pool.Close()) })
	if address != "" {
		exec(t, store, "create schema "+schema)
		t.Cleanup(func() { exec(t, store, "drop schema "+schema+" cascade") })
	}
	must(t, newClinic(oneeffect.NewWorker(config), store, testURLs).createTables(t.Context()))
	return store
}

// fakeAPIs stands in for both APIs, and counts their effects.
type fakeAPIs struct{ payments, texts oneeffecttest.FakeAPI }

func newAPIs() *fakeAPIs {
	declines := func(_, body string) bool { return strings.Contains(body, "no-funds") }
	return &fakeAPIs{payments: oneeffecttest.FakeAPI{KeyWindow: day, Rejects: declines}, texts: oneeffecttest.FakeAPI{IgnoreKeys: true}}
}

func (f *fakeAPIs) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/texts" {
		f.texts.ServeHTTP(w, r)
	} else {
		f.payments.ServeHTTP(w, r)
	}
}

func (f *fakeAPIs) effects() map[string]int {
	effects := f.payments.EffectsByEndpoint()
	maps.Copy(effects, f.texts.EffectsByEndpoint())
	return effects
}

// desk is the clinic as its staff see it.
type desk struct {
	*oneeffecttest.System
	t      *testing.T
	store  database
	api    *fakeAPIs
	routes http.Handler
}

func runClinic(t *testing.T, test func(desk)) {
	var store database
	api := newAPIs()
	oneeffecttest.Run(t, oneeffecttest.Options{
		Setup:    func(t *testing.T) { store = newDatabase(t) },
		Register: func(w *oneeffect.Worker) { newClinic(w, store, testURLs).register() },
		Config:   config, Downstream: api,
	}, func(t *testing.T, sys *oneeffecttest.System) {
		routes := newClinic(sys.Worker(), store, testURLs).routes()
		test(desk{sys, t, store, api, routes})
	})
}

// request sends a request such as "GET /bookings/b1", and checks its status and a part of its body.
func (d desk) request(line, body string, status int, part string) {
	d.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	w := httptest.NewRecorder()
	d.routes.ServeHTTP(w, httptest.NewRequestWithContext(d.t.Context(), method, path, strings.NewReader(body)))
	if w.Code != status || !strings.Contains(w.Body.String(), part) {
		d.t.Errorf("%s: got %d %s, want %d with %s", line, w.Code, w.Body, status, part)
	}
}

func (d desk) wantEffects(want map[string]int) {
	d.t.Helper()
	if got := d.api.effects(); !maps.Equal(got, want) {
		d.t.Errorf("got the effects %v, want %v", got, want)
	}
}

func newBooking(id, patient string) string {
	body, _ := json.Marshal(booking{ID: id, Patient: patient, Phone: "+15550100", At: time.Now().Add(7 * day)}) // cannot fail
	return string(body)
}

func TestBooking_IsChargedAndRemindedOnce(t *testing.T) {
	runClinic(t, func(d desk) {
		body := newBooking("b1", "ada")
		d.request("PUT /bookings/b1", body, 200, booked)
		d.request("PUT /bookings/b1", body, 200, booked)
		d.request("PUT /bookings/b1", newBooking("b1", "bob"), 409, "another booking")
		d.Advance(6*day - time.Hour)
		d.wantEffects(map[string]int{"/charges": 1})
		d.Drain()
		d.wantEffects(map[string]int{"/charges": 1, "/texts": 1})
		d.request("GET /bookings/b1", "", 200, `"state":"over","charge":"1","reminder":"applied"`)
		d.request("DELETE /bookings/b1", "", 409, over)
	})
}

func TestBooking_DeclinedDepositClosesIt(t *testing.T) {
	runClinic(t, func(d desk) {
		d.request("PUT /bookings/no-funds", newBooking("no-funds", "ada"), 200, booked)
		d.Drain()
		d.request("GET /bookings/no-funds", "", 200, declined)
		d.wantEffects(map[string]int{})
	})
}

func TestErase_NeedsClosedBookingsAndSparesOthers(t *testing.T) {
	runClinic(t, func(d desk) {
		d.request("PUT /bookings/b1", newBooking("b1", "ada"), 200, booked)
		d.request("PUT /bookings/b2", newBooking("b2", "bob"), 200, booked)
		d.request("DELETE /patients/ada", "", 409, "cancel")
		d.Advance(time.Hour)
		d.request("DELETE /bookings/b1", "", 200, "cancel")
		d.Wait("b1")
		d.request("DELETE /patients/ada", "", 200, "")
		d.request("GET /bookings/b1", "", 200, `"patient":"","phone":""`)
		d.request("GET /bookings/b2", "", 200, "bob")
		d.wantEffects(map[string]int{"/charges": 2, "/refunds": 1})
		for patient, want := range map[string]int{"ada": 0, "bob": 1} {
			tasks := 0
			for _, err := range d.Worker().List(d.t.Context(), oneeffect.TaskFilter{Labels: labels(patient)}) {
				must(d.t, err)
				tasks++
			}
			if tasks != want {
				d.t.Errorf("%s has %d tasks, want %d", patient, tasks, want)
			}
		}
	})
}

func TestImport_BooksEachIDOnceAndDiscardsTheFile(t *testing.T) {
	runClinic(t, func(d desk) {
		at := time.Now().Add(7 * day).Format(time.RFC3339)
		line := func(id string) string { return fmt.Sprintf("%s,ada,+15550100,%s\n", id, at) }
		file := "\ufeff" + strings.Repeat(line("b1"), rowsPerStep) + strings.ReplaceAll(line("b2"), "\n", "\r")
		d.request("PUT /imports/i1", file, 200, "RUNNING")
		d.Wait("i1")
		d.request("PUT /imports/i1", file, 200, `"progress":{"done":101,"rows":101}`)
		d.request("PUT /imports/i1", line("b3"), 409, "another file")
		d.Advance(time.Hour)
		d.wantEffects(map[string]int{"/charges": 2})
		if n := count(d.t, d.store, "imports where file <> ''"); n != 0 {
			d.t.Error("the file is still stored")
		}
	})
}

func TestImport_ReportsEachRowThatItHasNotBooked(t *testing.T) {
	runClinic(t, func(d desk) {
		at := time.Now().Add(7 * day).Format(time.RFC3339)
		line := func(id, patient string) string { return fmt.Sprintf("%s,%s,+15550100,%s\r\n", id, patient, at) }
		for _, id := range []string{"same", "taken", "no-funds"} {
			d.request("PUT /bookings/"+id, newBooking(id, "ada"), 200, booked)
		}
		d.Advance(time.Hour)
		d.request("PUT /imports/i1", line("b1", "ada")+line("b2", "bob")+line("b1", "cyd"), 400, "lines 1 and 3")
		d.request("GET /bookings/b2", "", 404, "")

		d.request("PUT /imports/i1", "id,patient,phone,time\r\n"+line("same", "ada")+line("taken", "bob")+line("no-funds", "ada")+line("b2", "bob"), 200, "RUNNING")
		d.Wait("i1")
		d.request("GET /imports/i1", "", 200, `"notBooked":[{"line":3,"id":"taken"`)
		d.request("GET /imports/i1", "", 200, `{"line":4,"id":"no-funds"`)
		if n := count(d.t, d.store, "skipped_rows"); n != 2 {
			d.t.Errorf("%d rows are reported, want 2", n)
		}
		d.request("GET /bookings/taken", "", 200, "ada")
		d.request("GET /bookings/b2", "", 200, "bob")
	})
}

func TestRoutes_RejectBadInput(t *testing.T) {
	runClinic(t, func(d desk) {
		d.request("PUT /bookings/b1", "{", 400, "patient")
		d.request("PUT /bookings/b1", `{"patient":"ada","phone":"+15550100"}`, 400, "time")
		d.request("PUT /bookings/b%20", newBooking("", "ada"), 400, "letters")
		d.request("PUT /imports/i1", "b1,ada", 400, "id,patient,phone,time")
		d.request("PUT /imports/i1", "b1,ada,555,2000-02-01T09:00:00Z", 400, "line 1")
		for _, line := range []string{"GET /bookings/b1", "DELETE /bookings/b1", "GET /imports/i1"} {
			d.request(line, "", 404, "")
		}
	})
}

func count(t *testing.T, store database, rows string) (n int) {
	t.Helper()
	must(t, store.pool.QueryRowContext(t.Context(), "select count(*) from "+rows).Scan(&n))
	return n
}

func exec(t *testing.T, store database, statement string) {
	t.Helper()
	_, err := store.pool.Exec(statement) // also during clean-up, when the test's context is cancelled
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
