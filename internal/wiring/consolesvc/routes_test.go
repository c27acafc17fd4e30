package consolesvc_test

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

// routes returns a function that calls a route under /v1/task, and returns the response's body. It checks the status,
// and that the OpenAPI description covers the response, with every top-level field, and an accepted request.
func (c *console) routes() func(status int, request, body string, header ...string) string {
	document, err := jsonschema.UnmarshalJSON(c.call("GET /openapi.json", "").Body)
	c.Must(err)
	compiler := jsonschema.NewCompiler()
	c.Must(compiler.AddResource("openapi.json", document))
	validate := func(pointer, text string) {
		c.t.Helper()
		schema, err := compiler.Compile("openapi.json#" + pointer + "json/schema")
		c.Must(err)
		var value map[string]any
		c.Must(json.Unmarshal([]byte(text), &value))
		c.Must(schema.Validate(value))
		for name := range value {
			if schema.Ref.Properties[name] == nil {
				c.t.Errorf("%s lacks the field %s", pointer, name)
			}
		}
	}
	return func(status int, request, body string, header ...string) string {
		c.t.Helper()
		method, rest, _ := strings.Cut(request, " ")
		path, _, _ := strings.Cut("/v1/task"+rest, "?")
		operation := "/paths/" + strings.ReplaceAll(path, "/", "~1") + "/" + strings.ToLower(method)
		got := c.call(method+" /v1/task"+rest, body, header...)
		switch {
		case got.Code != status:
			c.t.Errorf("%s %.80s: %d, want %d: %s", request, body, got.Code, status, got.Body)
		case status >= 400:
			validate("/components/responses/Error/content/application~1problem+", got.Body.String())
		default:
			validate(operation+"/responses/"+strconv.Itoa(status)+"/content/application~1", got.Body.String())
			if body != "" {
				validate(operation+"/requestBody/content/application~1", body)
			}
		}
		return got.Body.String()
	}
}

func TestRoutes_ReadCancelAndErase(t *testing.T) {
	withConsole(t, func(c *console) {
		const lost, early, done, reason = "?source=orders&key=lost", "?source=orders&key=2", "?source=ORDERS&key=3", `{"reason":"ticket 7"}`
		call := c.routes()
		c.send("orders", `{"id":"lost"}`)
		c.expect(call(200, "GET "+lost, ""), `{"status":"FAILED","effect":"unknown"`, "no response")
		c.expect(call(200, "POST /cancel"+lost, reason), `"effect":"unknown"`, `"repeated":false`, `"removedDeadLetters":["1`)
		c.expect(call(200, "POST /cancel"+lost, ""), `"repeated":true`)
		call(400, "POST /erase"+lost, "")
		call(200, "POST /erase"+lost, reason)
		c.expect(call(200, "GET "+lost, ""), `{"status":"CANCELLED","effect":"unknown"`, "ticket 7", "!no response")

		call(404, "GET "+early, "")
		call(404, "POST /erase"+early, reason)
		c.expect(call(200, "POST /cancel"+early, ""), `!"effect"`)
		c.fixed.Store(true)
		c.send("orders", `{"id":2}`, `{"id":3}`)
		c.expectEffects(1)
		c.expect(call(200, "GET "+done, ""), `{"status":"COMPLETED","effect":"applied"`)
		call(409, "POST /cancel"+done, "")
	})
}

func TestRoutes_StartOnce(t *testing.T) {
	withConsole(t, func(c *console) {
		const task, ship = "?source=orders&key=1&messageType=", `{"type":"ship","payload":{"id":1}}`
		call := c.routes()
		c.fixed.Store(true)
		time.Sleep(time.Second)
		c.expect(call(422, "POST /start?source=orders&key=1", ship), "invalid-execution", "message type")
		c.expect(call(202, "POST /start"+task, ship), `"repeated":false`)
		c.expect(call(200, "POST /start"+task, ship), `"repeated":true`)
		c.send("orders", `{"id":1}`)
		c.expect(call(200, "GET "+task, ""), `{"status":"COMPLETED"`)
		c.expect(call(422, "POST /start"+task, `{"type":"ship"}`), "key-reused")

		const other = "POST /start?source=orders&key=2"
		call(400, other, "")
		call(400, other, `{"type":"ship","body":{}}`)
		c.expect(call(422, other, `{"type":"shpi"}`), "invalid-execution", "shpi")
		call(413, other, `{"type":"ship","payload":"`+strings.Repeat("x", 300<<10)+`"}`)
		call(403, other, ship, "Sec-Fetch-Site", "cross-site")
		c.expectEffects(1)

		services.StartWorker(c.Fixture, "finisher", func(cfg *workersvc.Config, _ *process.Deps) {
			cfg.Queue, cfg.RetryQueue, cfg.FinishOnly, cfg.Format, cfg.Key, cfg.Type = "orders", "retry", true, "json", ".body.id", "ship"
			cfg.Handlers = []*handler.Handler{c.shipping()}
		})
		time.Sleep(time.Second)
		c.expect(call(503, other, ship), "-finish-only")
		call(403, "POST /start?source=orders&key=2", ship, c.host("approvals").header("bo", "submit")...)
	})
}

func TestRoutes_SignalOnce(t *testing.T) {
	withConsole(t, func(c *console) {
		const task, approve = "?source=approvals&key=a%26b", `{"name":"approval","value":{"approved":true}}`
		call, key := c.routes(), []string{"Idempotency-Key", "event-1"}
		c.awaitApproval()
		c.expect(call(200, "GET "+task, ""), `{"status":"RUNNING"`, `"reason":"signal"`)
		call(409, "POST /erase"+task, `{"reason":"ticket 7"}`)
		call(409, "POST /signal"+task, `{"name":"approval","value":{"approved":"yes"}}`)
		c.expect(call(422, "POST /signal"+task, `{"name":"approval","value":{"aproved":true}}`), "unexpected-value", "approved")
		c.expect(call(422, "POST /signal"+task, `{"name":"approval","value":{}}`), "unexpected-value", "approved")
		call(413, "POST /signal"+task, `{"name":"approval","value":"`+strings.Repeat("x", 17<<10)+`"}`)
		call(202, "POST /signal"+task, approve, key...)
		time.Sleep(10 * time.Second)
		c.expect(call(200, "GET "+task, ""), `{"status":"COMPLETED"`)
		call(200, "POST /signal"+task, approve, key...)
		call(422, "POST /signal"+task, `{"name":"approval"}`, key...)
		call(409, "POST /signal"+task, approve)

		call(202, "POST /signal?source=approvals&key=later", approve)
		c.send("approvals", `{"id":"later"}`)
		c.expect(call(200, "GET ?source=approvals&key=later", ""), `{"status":"COMPLETED"`)
	})
}

func TestRoutes_RejectBadRequests(t *testing.T) {
	withConsole(t, func(c *console) {
		const task = "?source=orders&key=1"
		call := c.routes()
		c.send("orders", `{"id":1}`)
		for _, query := range []string{"?key=1", "?source=orders&key=+", task + "&key=2", task + "&type=ship"} {
			call(400, "POST /cancel"+query, "")
		}
		call(400, "POST /cancel"+task, `{"why":"typo"}`)
		call(400, "POST /signal"+task, `{"value":1}`)
		call(403, "POST /cancel"+task, "", "Sec-Fetch-Site", "cross-site")
		call(404, "POST /replay"+task, "")
		call(413, "POST /cancel"+task, strings.Repeat(" ", 1<<20+1))
		call(415, "POST /cancel"+task, "{}", "Content-Type", "text/plain")
		c.expect(call(200, "GET "+task, ""), `{"status":"FAILED"`)
		call(503, "POST /cancel?source=shop/subscriptions/stock&key=1", "", c.host("shop/subscriptions/stock").header("bo", "operate")...)
	})
}

func TestRoutes_ReportAFailureOfAzure(t *testing.T) {
	withConsole(t, func(c *console) {
		const task, approve = "?source=approvals&key=a%26b", `{"name":"approval","value":{"approved":true}}`
		call := c.routes()
		c.awaitApproval()
		user := c.host("approvals").header("bo", "read submit")
		c.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "answer", Condition: "com.microsoft:server-busy"})
		call(503, "POST /signal"+task, approve, user...)
		c.Arm(control.Rule{Match: control.Match{Service: "cosmos", Client: "console"}, Do: "answer", Status: 403})
		call(500, "GET "+task, "", user...)
		if live, ready := c.call("GET /livez", "").Code, c.call("GET /readyz", "").Code; live != 204 || ready != 503 {
			t.Errorf("without its role, /livez is %d and /readyz is %d", live, ready)
		}
	})
}
