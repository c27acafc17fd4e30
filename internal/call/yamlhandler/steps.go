package yamlhandler

import (
	"cmp"
	"net/url"
	"slices"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// stepEntry is one of a handler's steps as written in the file.
type stepEntry struct {
	Call       callEntry  `yaml:",inline"`
	ReadOnly   bool       `yaml:"readOnly"`
	When       scalar     `yaml:"when"`
	Compensate *callEntry `yaml:"compensate"`
}

// steps returns the request of each step, followed by that of its compensation.
func (p *parser) steps(item *yaml.Node, e entry) (requests []Request) {
	for _, name := range []string{"name", "request", "idempotency", "auth", "tls", "response", "result", "poll", "lookup", "health"} {
		if f := field(item, name); f != nil {
			p.errorf(f.Line, "%s belongs in each step", name)
		}
	}
	// Errors are reported at the lines of these nodes. Default to the handler's node, because steps that come from a
	// YAML merge key (<<) have no line numbers of their own.
	nodes := slices.Repeat([]*yaml.Node{item}, len(e.Steps))
	if list := field(item, "steps"); list != nil {
		nodes = resolve(list).Content
	}
	if len(nodes) != len(e.Steps) || len(e.Steps) == 0 {
		p.errorf(at(item, "steps"), "steps must be a list of at least one call, each starting with \"- name: NAME\"")
		return nil
	}
	for i, step := range e.Steps {
		node := nodes[i]
		if err := message.CheckStep(step.Call.Name); err != nil {
			p.errorf(at(node, "name"), "%v", err)
		}
		if i == 0 && step.Call.Request.Results {
			p.errorf(at(node, "request", "results"), "there are no results before the first step")
		}
		p.checkReadOnly(node, step)
		step.Call.readOnly = step.ReadOnly
		r := p.request(node, step.Call)
		p.when(node, step.When, &r)
		r.whenText = jq.Normalize(p.source(step.When))
		requests = p.link(requests, r)
		p.earlier = append(p.earlier, r.Step)
		if step.Compensate != nil {
			requests = p.link(requests, p.compensation(node, *step.Compensate, r, i == len(e.Steps)-1))
		} else if f := field(node, "compensate"); f != nil {
			p.errorf(f.Line, "compensate has no value: add its request and idempotency, or remove the field")
		}
	}
	p.checkNames(item, requests)
	return requests
}

// checkReadOnly reports the fields of a read-only step that only a call with an effect can have.
func (p *parser) checkReadOnly(node *yaml.Node, e stepEntry) {
	reject := func(name string, present bool) {
		if e.ReadOnly && (present || field(resolve(node), name) != nil) {
			p.errorf(at(node, name), "%s has no meaning with readOnly: true: remove it, or remove readOnly if the call has an effect", name)
		}
	}
	reject("idempotency", e.Call.Idempotency != idempotencyEntry{})
	reject("compensate", e.Compensate != nil)
	reject("poll", e.Call.Poll != nil)
	reject("lookup", e.Call.Lookup != nil)
}

// link appends the newly parsed request r to earlier, and records which results of earlier steps r reads.
func (p *parser) link(earlier []Request, r Request) []Request {
	linkSteps(earlier, &r, p.exprs)
	p.checkSkippable(earlier, r)
	return append(earlier, r)
}

func (p *parser) checkNames(item *yaml.Node, requests []Request) {
	steps := make([]handler.Step, len(requests))
	for i, r := range requests {
		if message.CheckStep(r.Step) != nil {
			return // the invalid name is reported elsewhere
		}
		steps[i].Name = r.Step
	}
	if err := handler.CheckSteps(steps); err != nil {
		p.errorf(at(item, "steps"), "%v", err)
	}
}

// compensation returns the request that undoes a step.
func (p *parser) compensation(stepNode *yaml.Node, e callEntry, step Request, last bool) Request {
	node := resolve(cmp.Or(field(resolve(stepNode), "compensate"), stepNode))
	named := e.Name != ""
	e.Name = cmp.Or(e.Name, "undo-"+step.Step)
	switch err := message.CheckStep(e.Name); {
	case err != nil && named:
		p.errorf(at(node, "name"), "compensate: %v", err)
	case err != nil && message.CheckStep(step.Step) == nil:
		p.errorf(node.Line, "the compensation's default name %s has more than %d characters: set compensate.name", e.Name, message.MaxStep)
	}
	r := p.request(node, e)
	r.Compensates, r.when = step.Step, step.when
	if step.AtLeastOnce {
		p.errorf(node.Line, "a step with atLeastOnce may have several effects, and compensate would undo only one: remove one of the two fields")
	}
	if last {
		p.warnf(node.Line, "this compensation never runs, because no later step can be rejected: move it to the step whose effect it undoes")
	}
	if e.Auth.IsZero() && step.Auth.methods() > 0 && onSameOrigin(r.URL, step.URL) {
		p.warnf(node.Line, "compensate does not inherit the step's auth: repeat it, or write auth: none")
	}
	return r
}

func onSameOrigin(a, b string) bool {
	first, err1 := url.Parse(a)
	second, err2 := url.Parse(b)
	return err1 == nil && err2 == nil && sameOrigin(first, second)
}
