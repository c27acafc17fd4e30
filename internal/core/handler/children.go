package handler

import (
	"encoding/json/jsontext"
	"fmt"
	"strings"

	"oneeffect/internal/message"
)

// Limits of a workflow's children.
const (
	MaxChildren     = 1000 // in one step
	MaxChildLevels  = 5
	MaxChildName    = 256       // bytes
	MaxChildPayload = 240 << 10 // bytes; with its properties, the message fits every Service Bus tier
)

// Child is a task that a workflow starts and waits for.
type Child struct {
	Name    string // unique within its step
	Type    string // the name of its handler
	Payload jsontext.Value
}

// ChildResult is an element of the JSON array that is the result of a step with children.
type ChildResult struct {
	Value jsontext.Value `json:"value,omitzero"` // the result of a completed child, if the workflow reads it

	// These fields are set for a cancelled child.
	Error  *Rejection `json:"error,omitzero"`
	Effect string     `json:"effect,omitzero"`
}

// CheckChildren returns why the children of one step cannot be started, or nil. The error is logged, so it identifies
// a child by its index and not by its name.
func CheckChildren(children []Child) error {
	if len(children) > MaxChildren {
		return fmt.Errorf("it has %d children, and the limit is %d: split them over several calls of RunChildren", len(children), MaxChildren)
	}
	indexes := map[string]int{}
	for i, c := range children {
		switch first, repeated := indexes[c.Name]; {
		case strings.TrimSpace(c.Name) == "":
			return fmt.Errorf("children[%d] has an empty Name: give it one, such as the id of its item", i)
		case repeated:
			return fmt.Errorf("children[%d] repeats the Name of children[%d]: give each child a unique one, or remove the duplicate", i, first)
		case len(c.Name) > MaxChildName || strings.ToValidUTF8(c.Name, "") != c.Name:
			return fmt.Errorf("the Name of children[%d] has %d bytes: use valid UTF-8 of at most %d", i, len(c.Name), MaxChildName)
		case len(c.Payload) > MaxChildPayload:
			return fmt.Errorf("the Payload of children[%d] has %d bytes, and the limit is %d: store the data elsewhere and pass a reference", i, len(c.Payload), MaxChildPayload)
		case len(c.Payload) == 0 || message.CheckCanonical(c.Payload) != nil || message.TooDeep(c.Payload):
			return fmt.Errorf("the Payload of children[%d] cannot be encoded as JSON of at most %d levels: correct its type or value", i, message.MaxDepth)
		}
		if err := message.CheckHandlerName(c.Type); err != nil {
			return fmt.Errorf("the Type of children[%d] must name its handler: %w", i, err)
		}
		indexes[c.Name] = i
	}
	return nil
}

// ChildrenDigest identifies a list of children. It omits the payloads, which each child's claim identifies, so that a
// payload's type can gain a field while parents wait.
func ChildrenDigest(children []Child) string {
	parts := []string{"children"}
	for _, c := range children {
		parts = append(parts, c.Type, c.Name)
	}
	return message.DeriveID(parts...)
}
