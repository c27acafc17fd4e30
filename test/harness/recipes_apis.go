package harness

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

// recipeAPI is the behaviour of the API that a recipe calls.
type recipeAPI struct {
	taskType string
	effects  int    // expected effects per task
	ref      string // expected result reference
	failures string // the final states, in the API's OpenAPI file, that mean that nothing was applied
	serve    func(standInRequest) (status int, body string)
	traits   recipeTraits
}

// recipeTraits are the features that a recipe declares. A recipe without atMostOnce is idempotent.
type recipeTraits int

const (
	atMostOnce recipeTraits = 1 << iota
	polled
	lookedUp
)

// recipeAPIs is keyed by the recipe's file name.
var recipeAPIs = map[string]recipeAPI{
	"stripe":          {"stripe.customer", 1, "cus_1", "", serveStripe, 0},
	"square":          {"square.payment", 1, "pay-1", "FAILED CANCELED", serveSquare, 0},
	"paypal":          {"paypal.capture", 1, "CAP1", "DECLINED FAILED", servePayPal, 0},
	"adyen":           {"adyen.payment", 1, "PSP1", "Refused Cancelled Error", serveAdyen, 0},
	"api-management":  {"ticket.open", 1, "1234567890123456789", "", serveTickets, atMostOnce | lookedUp},
	"azure-operation": {"email.send", 1, "", "Failed Canceled", serveOperation, atMostOnce | polled | lookedUp},
	"put-by-id":       {"profile.create", 1, "", "", serveProfiles, 0},
	"two-steps":       {"account.open", 2, "acc-1", "", serveAccounts, 0},
}

const (
	recipeSecret  = "stand-in-secret"
	recipeToken   = "stand-in-token"
	recipePayload = `{"name":"A & B","email":"a+b@example.com","source":"card-1","cents":1050,"amount":10.50,"currency":"EUR",
		"authorization":"AUTH/1","returnUrl":"https://example.com","method":{"type":"scheme"}}`
)

func recipeVariables(url string) []string {
	env := []string{"TOKEN_URL=" + url + "/entra/token", "CLIENT_ID=client", "ADYEN_MERCHANT=Shop", "ACS_SENDER=shop@example.com"}
	for name := range strings.FieldsSeq("STRIPE SQUARE PAYPAL ADYEN APIM ACS API") {
		env = append(env, name+"_URL="+url)
	}
	for name := range strings.FieldsSeq("STRIPE_SECRET_KEY SQUARE_ACCESS_TOKEN CLIENT_SECRET ADYEN_API_KEY APIM_SUBSCRIPTION_KEY API_TOKEN") {
		env = append(env, name+"="+recipeSecret)
	}
	return env
}

func (r standInRequest) expectBasic(want string) {
	user, password, _ := r.request.BasicAuth()
	r.equal("the Basic credential", user+":"+password, want)
}

func isTokenRequest(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/token") }

func serveToken(r standInRequest) (int, string) {
	r.expectBasic("client:" + recipeSecret)
	if r.request.URL.Path == "/entra/token" {
		r.expect("POST /entra/token", "grant_type=client_credentials&scope=https%3A%2F%2Fcommunication.azure.com%2F.default")
	} else {
		r.expect("POST /v1/oauth2/token", "grant_type=client_credentials")
	}
	return http.StatusOK, `{"access_token":"` + recipeToken + `","token_type":"Bearer","expires_in":3600}`
}

func serveStripe(r standInRequest) (int, string) {
	r.expect("POST /v1/customers", "email=a%2Bb%40example.com&metadata%5Bexecution%5D=EXECUTION&name=A+%26+B")
	r.expectBasic(recipeSecret + ":")
	if r.fault == rejection {
		return http.StatusBadRequest, `{"error":{"code":"email_invalid"}}`
	}
	if r.inProgress() {
		return http.StatusConflict, `{"error":{"type":"idempotency_error"}}`
	}
	if !r.apply(r.request.Header.Get("Idempotency-Key"), 255) {
		r.response.Set("Idempotent-Replayed", "true")
	}
	return http.StatusOK, `{"id":"cus_1"}`
}

func serveSquare(r standInRequest) (int, string) {
	var body struct {
		Key string `json:"idempotency_key"`
	}
	_ = json.Unmarshal([]byte(r.body), &body) // r.expect below reports an invalid body
	r.expect("POST /v2/payments", `{"amount_money":{"amount":1050,"currency":"EUR"},"idempotency_key":"`+body.Key+`","source_id":"card-1"}`)
	r.expectHeader("Authorization", "Bearer "+recipeSecret)
	if r.fault == rejection {
		return http.StatusBadRequest, `{"errors":[{"category":"INVALID_REQUEST_ERROR","code":"BAD_REQUEST"}]}`
	}
	if state, ok := r.fault.failure(); ok {
		return http.StatusOK, `{"payment":{"id":"pay-1","status":"` + state + `"}}`
	}
	r.apply(body.Key, 45)
	return http.StatusOK, `{"payment":{"id":"pay-1","status":"COMPLETED"}}`
}

func servePayPal(r standInRequest) (int, string) {
	r.expect("POST /v2/payments/authorizations/AUTH%2F1/capture", `{"amount":{"currency_code":"EUR","value":"10.50"},"final_capture":true}`)
	r.expectHeader("Authorization", "Bearer "+recipeToken)
	if r.fault == rejection {
		return http.StatusUnprocessableEntity, `{"name":"UNPROCESSABLE_ENTITY"}`
	}
	if state, ok := r.fault.failure(); ok {
		return http.StatusCreated, `{"id":"CAP1","status":"` + state + `"}`
	}
	if r.inProgress() {
		return http.StatusConflict, `{"name":"RESOURCE_CONFLICT"}`
	}
	// A repeated request returns the capture's current state, not the first response. The fake pretends that the
	// capture was partly refunded in between.
	if !r.apply(r.request.Header.Get("PayPal-Request-Id"), 38) {
		return http.StatusOK, `{"id":"CAP1","status":"PARTIALLY_REFUNDED"}`
	}
	return http.StatusCreated, `{"id":"CAP1","status":"COMPLETED"}`
}

func serveAdyen(r standInRequest) (int, string) {
	r.expect("POST /v71/payments", `{"amount":{"currency":"EUR","value":1050},"merchantAccount":"Shop","paymentMethod":{"type":"scheme"},"reference":"`+recipeExecution(r.fault)[:80]+`","returnUrl":"https://example.com"}`)
	r.expectHeader("X-API-Key", recipeSecret)
	if r.fault == rejection {
		return http.StatusUnprocessableEntity, `{"status":422,"errorType":"validation"}`
	}
	if state, ok := r.fault.failure(); ok {
		return http.StatusOK, `{"pspReference":"PSP1","resultCode":"` + state + `"}`
	}
	if r.inProgress() {
		return http.StatusUnprocessableEntity, `{"status":422,"errorCode":"704","errorType":"validation"}`
	}
	r.apply(r.request.Header.Get("Idempotency-Key"), 64)
	return http.StatusOK, `{"pspReference":"PSP1","resultCode":"Authorised"}`
}

func serveTickets(r standInRequest) (int, string) {
	const ticket = `{"id":1234567890123456789}`
	r.expectHeader("Ocp-Apim-Subscription-Key", recipeSecret)
	if r.request.Method == http.MethodGet {
		r.expect("GET /support/tickets?reference=EXECUTION", "")
		return http.StatusOK, `{"items":[` + strings.Repeat(ticket, min(r.effects, 1)) + `]}`
	}
	r.expect("POST /support/tickets", `{"reference":"EXECUTION","subject":"A & B"}`)
	if r.fault == rejection {
		return http.StatusUnprocessableEntity, `{}`
	}
	r.effects++
	return http.StatusCreated, ticket
}

var uuidPattern = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// serveOperation fakes an email API with long-running operations. Every POST sends an email, because the API does
// not deduplicate.
func serveOperation(r standInRequest) (int, string) {
	monitor := func() string { return "/emails/operations/" + r.ref + "?api-version=2023-03-31" }
	operation := func(state string) string { return `{"id":"` + r.ref + `","status":"` + state + `"}` }
	r.expectHeader("Authorization", "Bearer "+recipeToken)
	failure, fails := r.fault.failure()
	if r.request.Method == http.MethodGet && r.ref == "" { // no call has arrived
		return http.StatusNotFound, `{"error":{"code":"NotFound","message":"no such operation"}}`
	}
	if r.request.Method == http.MethodGet {
		r.expect("GET "+monitor(), "")
		switch r.polls++; {
		case fails:
			return http.StatusOK, operation(failure)
		case r.polls == 1 && (r.fault == noFault || r.fault == lostResponse):
			return http.StatusOK, operation("Running")
		}
		return http.StatusOK, operation("Succeeded")
	}
	r.expect("POST /emails:send?api-version=2023-03-31", `{"content":{"plainText":"Hello, A & B","subject":"Welcome"},"recipients":{"to":[{"address":"a+b@example.com"}]},"senderAddress":"shop@example.com"}`)
	if r.ref = r.request.Header.Get("Operation-Id"); r.ref == "" {
		r.ref = fmt.Sprintf("00000000-0000-4000-8000-%012d", r.effects)
	}
	if r.fault == rejection || !uuidPattern.MatchString(r.ref) {
		return http.StatusBadRequest, `{"error":{"code":"BadRequest","message":"invalid request"}}`
	}
	if !fails {
		r.effects++
	}
	r.response.Set("Operation-Location", "http://"+r.request.Host+monitor())
	return http.StatusAccepted, operation("NotStarted")
}

func serveProfiles(r standInRequest) (int, string) {
	r.expect("PUT /profiles/a%2Bb%40example.com", `{"name":"A & B"}`)
	r.expectHeader("Authorization", "Bearer "+recipeSecret)
	r.expectHeader("If-None-Match", "*")
	r.expectHeader("Idempotency-Key", "")
	switch {
	case r.fault == rejection:
		return http.StatusUnprocessableEntity, `{}`
	case r.effects > 0:
		return http.StatusPreconditionFailed, ""
	}
	r.effects++
	return http.StatusCreated, `{}`
}

func serveAccounts(r standInRequest) (int, string) {
	key := r.request.Header.Get("Idempotency-Key")
	if r.request.URL.Path == "/customers" {
		r.expect("POST /customers", `{"name":"A & B"}`)
		r.apply(key, 255)
		return http.StatusCreated, `{"id":9007199254740993}`
	}
	r.expect("POST /customers/9007199254740993/accounts", `{"currency":"EUR"}`)
	if r.fault == rejection {
		return http.StatusUnprocessableEntity, `{}`
	}
	r.apply(key, 255)
	return http.StatusCreated, `{"id":"acc-1"}`
}
