package shape

import (
	"encoding/json/jsontext"
	"slices"
	"strings"
)

// Node is one element in the tree that describes an expected JSON value. The zero Node stands for any value.
type Node struct {
	fields []field // set if the value is an object
	item   *Node   // the element, if the value is an array
	sample string  // example JSON for any other value, such as 0 or false
}

type field struct {
	name string
	node *Node
}

// Field makes n an object, and returns its field with that name.
func (n *Node) Field(name string) *Node {
	i := slices.IndexFunc(n.fields, func(f field) bool { return f.name == name })
	if i < 0 {
		i, n.fields = len(n.fields), append(n.fields, field{name, &Node{}})
	}
	return n.fields[i].node
}

// Item marks n as an array, and returns the node for its elements. If n has fields, it stays an object.
func (n *Node) Item() *Node {
	if n.item == nil {
		n.item = &Node{}
	}
	return n.item
}

// Example encodes n as example JSON within MaxBytes and MaxDepth. To fit, it omits the deepest levels first, and then
// the last fields. It returns the zero Example if n stands for any value.
func (n *Node) Example(caseSensitive bool) Example {
	top := *n
	for depth := MaxDepth; ; {
		var b strings.Builder
		switch top.write(&b, depth); {
		case b.String() == "null":
			return Example{}
		case b.Len() <= MaxBytes:
			return Example{JSON: b.String(), CaseSensitive: caseSensitive}
		case depth > 1:
			depth--
		default:
			top.fields = top.fields[:min(len(top.fields)-1, MaxBytes)]
		}
	}
}

// write appends n to b as JSON, down to the given depth. It adds no more fields once b exceeds MaxBytes.
func (n *Node) write(b *strings.Builder, depth int) {
	switch {
	case len(n.fields) > 0:
		b.WriteByte('{')
		for i := 0; i < len(n.fields) && depth > 0 && b.Len() <= MaxBytes; i++ {
			if i > 0 {
				b.WriteByte(',')
			}
			name, _ := jsontext.AppendQuote(nil, n.fields[i].name) // fails only on invalid UTF-8, which it replaces
			b.Write(append(name, ':'))
			n.fields[i].node.write(b, depth-1)
		}
		b.WriteByte('}')
	case n.item != nil:
		b.WriteByte('[')
		if depth > 0 {
			n.item.write(b, depth-1)
		}
		b.WriteByte(']')
	case n.sample != "":
		b.WriteString(n.sample)
	default:
		b.WriteString("null")
	}
}
