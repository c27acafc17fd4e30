package api_test

import (
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture/apitest"
)

func actAs(env *apitest.Env, caller string) {
	env.Ctx = api.WithPrincipal(env.T.Context(), api.Principal{Name: caller, Roles: []api.Role{api.Read, api.Submit}})
}

func submitUnder(env *apitest.Env, key, body string) (id string) {
	env.T.Helper()
	w := env.Do(http.MethodPost, "/v1/executions", body, "Idempotency-Key", key)
	return apitest.Decode[tasks.Task](env.T, w, http.StatusCreated).ExecutionID
}

// findAll follows every page of a search, and returns the sorted execution IDs. Every execution must have the
// given idempotency key.
func findAll(env *apitest.Env, query, key string) (found []string) {
	env.T.Helper()
	for next := "/v1/executions?" + query; next != ""; {
		p := getPage(env, next)
		for _, s := range p.Executions {
			if found = append(found, s.ExecutionID); s.Key != key {
				env.T.Errorf("%s: %s has the key %q, want %q", query, s.ExecutionID, s.Key, key)
			}
		}
		next = p.Next
	}
	slices.Sort(found)
	return found
}

func TestFind_KeyOfAnyCallerAndAgeWithoutAScan(t *testing.T) {
	apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
		writer := c.Replica()
		var want []string
		for _, caller := range []string{"shop", "billing"} {
			actAs(writer, caller)
			want = append(want, submitUnder(writer, "order-5004", `{"type":"t"}`))
			submitUnder(writer, "order-50040", `{"type":"t"}`)
		}
		slices.Sort(want)
		c.Seed(writer, "other", 300)
		time.Sleep(60 * 24 * time.Hour)
		reader := c.Replica()
		defer follow(reader)()
		actAs(reader, "operator")
		for _, query := range []string{"key=order-5004", "q=order-5004"} {
			var got []string
			units, requests := c.Cost(func() { got = findAll(reader, query, "order-5004") })
			t.Logf("%s: %d requests, %.1f RU", query, requests, units)
			// The expected requests are one read of the list of callers, one query for each of four partitions, and three
			// point reads for each of four callers.
			if !slices.Equal(got, want) || requests != 1+4+3*4 || units > 25 {
				t.Errorf("%s: found %q in %d requests for %.1f RU, want %q", query, got, requests, units, want)
			}
		}
		if got := findAll(reader, "key=order-5004&status=FAILED", ""); got != nil {
			t.Errorf("the status filter let %q through", got)
		}
	})
}

func TestFind_EveryWayToSubmitAKey(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		fanOut := func(n int, payload string) string {
			return strings.TrimSuffix(strings.Repeat(`{"type":"t","payload":"`+payload+`"},`, n), ",")
		}
		hostile := "<b>\x00\x1b[2J\u202e注文 " + strings.Repeat("x", 230)
		item, _ := json.Marshal(map[string]string{"type": "t", "idempotencyKey": hostile})
		actAs(env, "shop")
		submitUnder(env, `"quoted \"one\""`, `{"type":"t"}`)
		submitUnder(env, "latin-\xe9", `{"type":"t"}`)
		submitUnder(env, "with id", `{"type":"t","executionId":"mine"}`)
		submitUnder(env, "fan-out", `{"tasks":[`+fanOut(3, "")+`]}`)
		submitUnder(env, "largest", `{"executionId":"full","tasks":[`+fanOut(execution.MaxChildren, strings.Repeat("x", 100))+`]}`)
		env.Post("/v1/batches", `{"executions":[`+string(item)+`,`+fanOut(40, "")+`]}`, http.StatusOK, "", "Idempotency-Key", "import")
		actAs(env, "operator")
		for key, want := range map[string]int{
			`quoted "one"`: 1, "latin-\xe9": 1, "latin-\uFFFD": 1, "with id": 1, "fan-out": 4, "largest": 1 + execution.MaxChildren, hostile: 1, "import": 40, "unused": 0,
		} {
			if got := findAll(env, "limit=30&key="+url.QueryEscape(key), strings.ToValidUTF8(key, "\uFFFD")); len(got) != want || len(slices.Compact(got)) != want {
				t.Errorf("%q: found %d executions, want %d", key, len(got), want)
			}
		}
		for _, query := range []string{"key=", "key=a&key=b", "key=a&q=a", "caller=shop", "key=" + strings.Repeat("x", 257)} {
			if w := env.Do(http.MethodGet, "/v1/executions?"+query, ""); w.Code != http.StatusBadRequest {
				t.Errorf("%s: %d", query, w.Code)
			}
		}
	})
}

func TestFind_ExecutionsThatStoreNoKey(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		actAs(env, "shop")
		keys := []string{"old", `"old"`}
		for i := range 40 {
			keys = append(keys, execution.PositionKey("old", i))
		}
		for _, key := range keys {
			env.Create(execution.IDForKey("shop", key))
		}
		want := func(when, query string, count int) {
			t.Helper()
			actAs(env, "operator")
			if got := findAll(env, query, "old"); len(got) != count {
				t.Errorf("%s: found %d executions, want %d", when, len(got), count)
			}
		}
		want("unknown caller", "key=old", 0)
		want("named caller", "key=old&caller=shop&limit=10", len(keys))
		stop := follow(env)
		want("caller in the index", "key=old", len(keys))
		stop()

		env = apitest.New(t, env.Fixture)
		actAs(env, "shop")
		env.Post("/v1/executions", `{"type":"t"}`, http.StatusOK, "", "Idempotency-Key", "old") // the key is still recognised as a repeat
		want("caller has submitted since", "key=old", len(keys))
	})
}

func TestFind_CallerThatCannotBeListed(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		outage := env.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "claims"}, Do: "answer", Status: 403})
		const callers = 60 // more than the stored list of callers can hold
		for i := range callers {
			actAs(env, fmt.Sprint("caller-", i))
			if submitUnder(env, "k", `{"type":"t"}`); i == 0 {
				env.Fixture.Disarm(outage)
				time.Sleep(time.Minute)
			}
		}
		actAs(env, "operator")
		if got := findAll(env, "key=k", "k"); len(got) != callers {
			t.Errorf("found %d executions, want %d", len(got), callers)
		}
	})
}

func TestSubmit_KeyCostsNoRequest(t *testing.T) {
	apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
		env := c.Replica()
		submitUnder(env, "first", `{"type":"t"}`)
		keyedUnits, keyed := c.Cost(func() { submitUnder(env, "second", `{"type":"t"}`) })
		units, plain := c.Cost(func() { env.Create("third") })
		if keyed != plain || keyedUnits != units {
			t.Errorf("with a key: %d requests, %.2f RU; without: %d requests, %.2f RU", keyed, keyedUnits, plain, units)
		}
		for _, generated := range []string{"ABCDEFGHIJKLMNOPQRSTUVWX27", "line-" + strings.Repeat("0f", 32)} {
			if key := env.View(submitUnder(env, generated, `{"type":"t"}`)).Key; key != "" {
				t.Errorf("the generated key %s is shown", key)
			}
		}
	})
}

func TestDeadLetters_KeyFilterAndPreview(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		actAs(env, "shop")
		for _, key := range []string{"order-1", "order-2"} {
			id := submitUnder(env, key, `{"type":"t","payload":{"a":1}}`)
			env.DeliverFailure(id, "x")
			env.DeadLetter(id, 1, "x")
		}
		env.DLQ.Messages = append(env.DLQ.Messages, delivery.Dead{Sequence: 3, Body: []byte("secret\x1b\n\u202e\xff " + strings.Repeat("é", 5000))})
		list := func(query string) (rows []string) {
			for _, d := range apitest.Decode[wire.DeadLetterPage](t, env.Do(http.MethodGet, "/v1/dead-letters"+query, ""), http.StatusOK).DeadLetters {
				rows = append(rows, d.Key+"|"+d.Preview)
			}
			return rows
		}
		if got, want := list(""), []string{`order-1|{"a":1}`, `order-2|{"a":1}`, "|"}; !slices.Equal(got, want) {
			t.Errorf("a reader sees %q, want %q", got, want)
		}
		env.Ctx = nil // the default caller has every role, including operate
		if got, want := list("?unreadable=true"), "|secret "+strings.Repeat("é", 55)+"…"; len(got) != 1 || got[0] != want {
			t.Errorf("an operator sees %q, want %q", got, want)
		}
		if one, none := list("?key=order-2"), list("?key=order"); len(one) != 1 || one[0] != `order-2|{"a":1}` || none != nil {
			t.Errorf("by key: %q; by part of a key: %q", one, none)
		}
		env.Post("/v1/dead-letters/discard", `{"reason":"r","filter":{"key":"order-2"}}`, http.StatusOK, `"result":"done","key":"order-2","id":"2-`)
		if left := list(""); len(left) != 2 {
			t.Errorf("after the discard: %q", left)
		}
	})
}
