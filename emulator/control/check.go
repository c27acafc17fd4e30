package control

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

var ruleName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// check validates a fault rule and compiles its body matchers. The error lists every problem.
func (r Rule) check() ([]bodyMatch, error) {
	var mistakes []error
	wrong := func(format string, args ...any) { mistakes = append(mistakes, fmt.Errorf(format, args...)) }

	if r.Name != "" && !ruleName.MatchString(r.Name) {
		wrong("name %q: must be 1 to 64 characters from A-Z a-z 0-9 . _ - and start with a letter or digit", r.Name)
	}
	if r.When != "before" && r.When != "after" {
		wrong(`when %q: must be "before" or "after"`, r.When)
	}
	mistakes = append(mistakes, r.Match.check()...)
	mistakes = append(mistakes, r.checkDo()...)
	mistakes = append(mistakes, r.checkGateway()...)

	if r.Nth < 0 {
		wrong("nth %d: cannot be negative", r.Nth)
	}
	if r.Times < 0 {
		wrong("times %d: cannot be negative", r.Times)
	}
	if r.Nth > 0 && r.Times > 1 {
		wrong("nth and times %d: a rule with nth fires only once; remove one of them", r.Times)
	}
	if !(r.Probability >= 0 && r.Probability <= 1) {
		wrong("probability %v: must be between 0 and 1", r.Probability)
	}
	if r.Nth > 0 && r.Probability > 0 {
		wrong("nth and probability: cannot be combined; remove one of them")
	}
	if r.Seed != 0 && r.Probability == 0 {
		wrong("seed: requires probability")
	}
	body, wrongBody := compileBody(r.Match.Body)
	contains, wrongContains := compileContains(r.Match.Contains)
	return append(body, contains...), errors.Join(slices.Concat(mistakes, wrongBody, wrongContains)...)
}

// underLock lists the Service Bus operations that require a message or session lock.
var underLock = []string{"complete", "abandon", "dead-letter", "release", "defer", "renew-lock", "renew-session-lock"}

// checkDo validates the fault rule's action. It rejects fields that belong to a different action, because such a
// field is usually a mistake.
func (r Rule) checkDo() (mistakes []error) {
	wrong := func(format string, args ...any) { mistakes = append(mistakes, fmt.Errorf(format, args...)) }
	switch r.Do {
	case "hold", "drop", "reset", "silence":
	case "delay":
		if r.Delay <= 0 {
			wrong(`delay %v: do "delay" needs a positive duration like "1.5s"`, r.Delay)
		}
	case "answer":
		mistakes = append(mistakes, checkAnswer(r.Status, r.Condition, r.RetryAfter)...)
	case "detach", "end", "close":
		if r.Match.Service != "servicebus" {
			wrong(`do %q applies only to AMQP: set match.service to "servicebus"`, r.Do)
		}
		if r.Condition == "" {
			wrong(`condition: required with do %q, for example %q`, r.Do, map[string]string{"detach": "amqp:link:detach-forced", "end": "amqp:internal-error", "close": "amqp:connection:forced"}[r.Do])
		}
	case "lose-lock":
		if r.Match.Service != "servicebus" || !slices.Contains(underLock, r.Match.Operation) {
			wrong(`do "lose-lock" requires an operation that uses a lock: set match.service to "servicebus" and match.operation to one of %s`, strings.Join(underLock, ", "))
		}
		if r.When == "after" {
			wrong(`do "lose-lock": not allowed with when "after", because the operation has already used its lock`)
		}
	default:
		wrong(`do %q: must be "hold", "drop", "delay", "answer", "detach", "end", "close", "reset", "lose-lock" or "silence"`, r.Do)
		return mistakes
	}
	if r.Delay != 0 && r.Do != "delay" {
		wrong(`delay: not allowed with do %q`, r.Do)
	}
	if r.Late && r.Do != "hold" && r.Do != "delay" {
		wrong(`late: not allowed with do %q`, r.Do)
	}
	if r.Late && r.When == "after" {
		wrong(`late: not allowed with when "after", because the operation is already applied`)
	}
	if r.Do != "answer" && (r.Status != 0 || r.RetryAfter != 0) {
		wrong(`status and retryAfter: not allowed with do %q`, r.Do)
	}
	if r.Do != "answer" && r.Do != "detach" && r.Do != "end" && r.Do != "close" && (r.Condition != "" || r.Description != "") {
		wrong(`condition and description: not allowed with do %q`, r.Do)
	}
	return mistakes
}

// gatewayBodies are the values of Rule.Gateway, which package downstream implements.
var gatewayBodies = []string{"json", "json-error", "html", "empty"}

func (r Rule) checkGateway() (mistakes []error) {
	if r.Gateway == "" {
		return nil
	}
	wrong := func(format string, args ...any) { mistakes = append(mistakes, fmt.Errorf(format, args...)) }
	if !slices.Contains(gatewayBodies, r.Gateway) {
		wrong("gateway %q: must be one of %s", r.Gateway, strings.Join(gatewayBodies, ", "))
	}
	if r.Match.Service != "downstream" {
		wrong(`gateway: only the downstream has a gateway; set match.service to "downstream"`)
	}
	if r.Do != "answer" {
		wrong(`gateway: not allowed with do %q; set do to "answer"`, r.Do)
	} else if r.Condition != "" || r.Description != "" {
		wrong("condition and description: not allowed with gateway, which writes its own body; remove them")
	}
	return mistakes
}

// checkAnswer validates the fields of an injected response, in a Rule or a Release.
func checkAnswer(status int, condition string, retryAfter Duration) (mistakes []error) {
	if status == 0 && condition == "" {
		mistakes = append(mistakes, errors.New(`"answer" requires a status (HTTP) or a condition (AMQP)`))
	}
	if status != 0 && (status < 200 || status > 599) {
		mistakes = append(mistakes, fmt.Errorf("status %d: must be between 200 and 599", status))
	}
	if retryAfter < 0 {
		mistakes = append(mistakes, fmt.Errorf("retryAfter %v: cannot be negative", retryAfter))
	}
	return mistakes
}

func (m Match) check() (mistakes []error) {
	wrong := func(format string, args ...any) { mistakes = append(mistakes, fmt.Errorf(format, args...)) }
	services := slices.Sorted(maps.Keys(operations))
	known, isService := operations[m.Service]
	switch {
	case m.Service == "":
		for _, service := range services {
			known = append(known, operations[service]...)
		}
	case !isService:
		wrong("match.service %q: must be one of %s", m.Service, strings.Join(services, ", "))
	}
	if m.Operation != "" && len(known) > 0 && !slices.Contains(known, m.Operation) {
		wrong("match.operation %q: must be one of %s", m.Operation, strings.Join(known, ", "))
	}
	if m.Entity != strings.ToLower(m.Entity) {
		wrong("match.entity %q: must be lower case", m.Entity)
	}
	return mistakes
}

// decision validates a Release and converts it to the Decision for the held operations.
func (r Release) decision() (Decision, error) {
	plain := r.Status == 0 && r.Condition == "" && r.Description == "" && r.RetryAfter == 0
	switch r.Action {
	case "go", "drop":
		if !plain {
			return Decision{}, fmt.Errorf("status, condition, description and retryAfter are not allowed with action %q", r.Action)
		}
		if r.Action == "drop" {
			return Decision{Kind: Drop}, nil
		}
		return Decision{}, nil
	case "answer":
		if err := errors.Join(checkAnswer(r.Status, r.Condition, r.RetryAfter)...); err != nil {
			return Decision{}, err
		}
		return Decision{
			Kind: Answer, Status: r.Status, Condition: r.Condition,
			Description: r.Description, RetryAfter: time.Duration(r.RetryAfter),
		}, nil
	}
	return Decision{}, fmt.Errorf(`action %q: must be "go", "drop" or "answer"`, r.Action)
}
