package downstream

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
)

// GatewayBody is the body format of a response that comes from a simulated gateway in front of the API.
type GatewayBody string

// The kinds of gateway error body. A fault rule selects one in its field "gateway".
const (
	GatewayJSON      GatewayBody = "json"       // {"statusCode":502,"message":"…"}, like Azure API Management
	GatewayJSONError GatewayBody = "json-error" // {"error":{"code":"…","message":"…"}}
	GatewayHTML      GatewayBody = "html"       // an error page
	GatewayEmpty     GatewayBody = "empty"      // no body
)

// GatewayBodies returns every value of GatewayBody.
func GatewayBodies() []GatewayBody {
	return []GatewayBody{GatewayJSON, GatewayJSONError, GatewayHTML, GatewayEmpty}
}

// GatewayError is a response that a gateway writes in place of the API's. With a 2xx status and [GatewayEmpty], it is a
// response whose body was lost.
type GatewayError struct {
	Status int
	Body   GatewayBody
}

// Write sends the response. It removes every header already set on w except Retry-After, so that the API's headers,
// such as Location and Idempotent-Replayed, do not reach the caller.
func (e GatewayError) Write(w http.ResponseWriter) {
	maps.DeleteFunc(w.Header(), func(name string, _ []string) bool { return name != "Retry-After" })
	text := http.StatusText(e.Status)
	switch e.Body {
	case GatewayJSON:
		write(w, e.Status, map[string]any{"statusCode": e.Status, "message": text})
	case GatewayJSONError:
		write(w, e.Status, map[string]any{"error": map[string]string{"code": strings.ReplaceAll(text, " ", ""), "message": text}})
	case GatewayHTML:
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(e.Status)
		_, _ = fmt.Fprintf(w, "<html><body><h1>%d %s</h1></body></html>\n", e.Status, text) // if the write fails, the HTTP client notices
	case GatewayEmpty:
		w.WriteHeader(e.Status)
	default:
		panic(fmt.Sprintf("write a gateway error: unknown body %q; use one of %q", e.Body, GatewayBodies()))
	}
}
