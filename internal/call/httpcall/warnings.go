package httpcall

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// MethodWarning returns a warning if gateways repeat a request with this method, or "". nginx by default repeats all
// but these three after a timeout. The warning applies to a call that is not idempotent.
func MethodWarning(method string) string {
	if method == http.MethodPost || method == http.MethodPatch || method == "LOCK" {
		return ""
	}
	return fmt.Sprintf("a gateway such as nginx repeats a %s after a timeout, which can double this call's effect: "+
		"turn off the gateway's retries, or declare the call idempotent if a repeat has no second effect", method)
}

// HeaderWarning returns a warning if gateways drop a request header with this name, or "".
func HeaderWarning(name string) string {
	if !strings.Contains(name, "_") {
		return ""
	}
	return fmt.Sprintf("a gateway such as nginx drops the header %s because of its underscore, and a lost idempotency key can double an effect: "+
		"use hyphens if the API accepts them, or check that the header reaches the API", name)
}

// maxWarnings limits how many warnings a call collects.
const maxWarnings = 8

// Warn adds a warning about one of the call's requests.
func (c *Call) Warn(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.warn(text)
}

// warn requires c.mu.
func (c *Call) warn(text string) {
	if text != "" && len(c.warnings) < maxWarnings && !slices.Contains(c.warnings, text) {
		c.warnings = append(c.warnings, text)
		c.report.noteWarning(text)
	}
}

// warnOfGateways notes what a gateway may do to a Go handler's request. It requires c.mu.
func (c *Call) warnOfGateways(r *request) {
	if c.step.AtMostOnce && r.effectful {
		c.warn(MethodWarning(r.Method))
	}
	for name := range r.Header {
		c.warn(HeaderWarning(name))
	}
}

// Warnings returns the likely errors in the requests of a Go handler's call. A YAML handler gets them when it loads.
func (c *Call) Warnings() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.warnings)
}

// EndedWithPage reports whether the call's last request with a possible effect received a 2xx with an HTML page that it
// did not ask for.
func (c *Call) EndedWithPage() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.evidence.page
}
