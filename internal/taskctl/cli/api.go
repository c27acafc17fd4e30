package cli

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"oneeffect/client"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/wiring/process"
)

const (
	requestTimeout = 30 * time.Second
	maxTries       = 3
	maxRetryWait   = 5 * time.Second
)

// tokenVariable names the environment variable with a bearer token, for issuers other than Entra ID.
const tokenVariable = "ORCHESTRATOR_TOKEN"

// connect creates the API clients, which add the given headers to every request.
func (a *app) connect(header http.Header) (err error) {
	header.Set("User-Agent", "taskctl/"+process.Version())
	o := client.Options{Transport: a.transport, Header: header}
	if a.audience != "" || a.Env.Line(tokenVariable) != "" {
		if scheme, local := process.OnLoopback(a.OrchestratorURL); scheme != "https" && !local {
			return command.Usage(fmt.Errorf("cannot send a token to %s: HTTPS is required", a.OrchestratorURL), "use an https URL for --orchestrator-url")
		}
		o.Token = a.token
	}
	quick := o
	quick.Timeout, quick.Retry = requestTimeout, retryIfBusy
	if a.bulkAPI, err = client.New(a.OrchestratorURL, o); err != nil {
		return command.Usage(err, "correct --orchestrator-url")
	}
	// These have the same address and token, so they cannot fail.
	a.api, _ = client.New(a.OrchestratorURL, quick)
	a.executions = &executions.Source{Warn: func(text string) { a.warn(text) }}
	a.executions.Conn, _ = apiclient.New(a.OrchestratorURL, apiclient.Options(quick))
	a.executions.Patient, _ = apiclient.New(a.OrchestratorURL, apiclient.Options(o))
	return nil
}

// retryIfBusy repeats a request after a 503. That is safe because every request that changes something carries an
// idempotency key or an ETag, or has no further effect when repeated. Other errors are reported at once.
func retryIfBusy(tries int, err error) (time.Duration, bool) {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Status != http.StatusServiceUnavailable || tries == maxTries {
		return 0, false
	}
	return min(max(time.Second, e.RetryAfter()), maxRetryWait), true
}

func (a *app) token(ctx context.Context) (string, error) {
	if token := a.Env.Line(tokenVariable); token != "" {
		return token, nil
	}
	identity, err := process.Identity()
	if err != nil {
		return "", command.Usage(err, "set AZURE_TOKEN_CREDENTIALS, for example to AzureCLICredential after az login, or "+tokenVariable)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	issued, err := identity.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{strings.TrimRight(a.audience, "/") + "/.default"}})
	if err != nil {
		return "", command.Failed(fmt.Errorf("no token for %s: %w", a.audience, err), "sign in (az login), or set --orchestrator-audience to the orchestrator's -oidc-audience")
	}
	return issued.Token, nil
}

// decode parses a response body. Unknown fields are ignored: the orchestrator may be newer.
func decode[T any](a *app, body []byte) (v T, err error) {
	if err := json.Unmarshal(body, &v); err != nil {
		return v, a.apiError(fmt.Errorf("%w: %w", client.ErrInvalidResponse, err))
	}
	return v, nil
}

var errNoOrchestrator = errors.New("no response from the orchestrator")

// apiError adds an exit code and advice to an error of the client.
func (a *app) apiError(err error) error {
	if e, ok := errors.AsType[*command.Error](err); ok { // an error from a.token already has an exit code and advice
		return e
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		return rejection{e}.withAdvice(a.OrchestratorURL)
	}
	switch kind := tasks.KindOf(err); {
	case err == nil:
		return nil
	case kind == tasks.Invalid:
		return command.Usage(err, "taskctl list shows the ids of executions")
	case kind != 0:
		return command.Failed(err, cmp.Or(adviceOnExecution[kind], adviceByKind[api.NotPossible]))
	case errors.Is(err, context.Canceled):
		return command.Failed(errors.New("interrupted"), "run it again: check the current state first if it was a replay")
	case errors.Is(err, client.ErrInvalidHeader):
		return command.Usage(err, "remove that character from the key, the ETag or "+tokenVariable+"; nothing was sent")
	case errors.Is(err, client.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		if cause, ok := errors.AsType[*url.Error](err); ok {
			err = cause
		}
		return command.Unreachable(fmt.Errorf("%w: %w", errNoOrchestrator, err), "check --orchestrator-url, or start a local system with oneeffect dev")
	}
	if _, ok := errors.AsType[*jsontext.SyntacticError](err); ok && !errors.Is(err, client.ErrInvalidResponse) { // the request could not be encoded
		return command.Usage(errors.Unwrap(err), "provide valid JSON")
	}
	return command.Failed(err, "check --orchestrator-url, and compare taskctl version with the deployed version")
}

// rejection is an error response, formatted for a terminal.
type rejection struct{ response *client.Error }

// kind returns the name of the API error's type, as listed in docs/orchestrator/api.md. It is empty if the response
// did not come from the API.
func (r rejection) kind() api.Problem {
	return api.Problem(strings.TrimPrefix(r.response.Type, apiclient.TypePrefix))
}

func (r rejection) Unwrap() error { return r.response }

func (r rejection) Error() string {
	if r.kind() == "" {
		return fmt.Sprintf("unexpected response %d %s: not an orchestrator API error", r.response.Status, http.StatusText(r.response.Status))
	}
	return fmt.Sprintf("%s (%d %s)", plain(r.response.Detail), r.response.Status, plain(string(r.kind())))
}

var adviceByKind = map[api.Problem]string{
	api.InvalidRequest:  "correct the request; see docs/orchestrator/api.md",
	api.Unauthenticated: "sign in: set --orchestrator-audience and AZURE_TOKEN_CREDENTIALS, or a token in " + tokenVariable,
	api.NotPermitted:    "ask your administrator for the named role: read, submit or operate",
	api.Misdirected:     "use a loopback address: --orchestrator-url http://127.0.0.1:8080",

	api.NoSuchResource: "taskctl list shows the existing executions",
	api.NotPossible:    "taskctl get shows what can be done, and taskctl timeline its history",
	api.Changed:        "taskctl get shows the current state",

	api.InvalidExecution: "correct the submission; see taskctl submit --help",
	api.BodyTooLarge:     "put the data elsewhere and submit a reference to it",
	api.KeyReused:        "repeat the original submission unchanged; use a different --execution-id or --idempotency-key only for a separate task, because both would run",
	api.StoreRefused:     "check the orchestrator's log for the cause",
	api.Unavailable:      "wait, and run it again: check the current state first if it was a replay",
}

// adviceOnExecution has the advice for a request that has named no single execution.
var adviceOnExecution = map[tasks.Kind]string{
	tasks.NotFound:     "taskctl find also searches existing queues",
	tasks.Ambiguous:    "pass one of these ids; taskctl list --key KEY describes them",
	tasks.NotPermitted: "pass the execution's id, or use a token that has that role",
}

func (r rejection) withAdvice(endpoint string) error {
	advice, known := adviceByKind[r.kind()]
	switch {
	case r.kind() == "":
		advice = "correct --orchestrator-url: is " + endpoint + " the orchestrator?"
	case fixAdvice(r.response.Fix) != "":
		advice = fixAdvice(r.response.Fix)
	case !known:
		advice = "docs/orchestrator/api.md lists the error types"
	}
	switch r.response.Status {
	case http.StatusServiceUnavailable, http.StatusBadGateway, http.StatusGatewayTimeout:
		return command.Unreachable(r, advice)
	case http.StatusBadRequest, http.StatusUnauthorized:
		return command.Usage(r, advice)
	}
	return command.Failed(r, advice)
}

// rejectionKind returns the problem type of an error response, and false for any other error.
func rejectionKind(err error) (api.Problem, bool) {
	r, ok := errors.AsType[rejection](err)
	if !ok {
		return "", false
	}
	return r.kind(), true
}
