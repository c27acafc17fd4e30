package cosmos

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const maxPatchOperations = 10

// patchDocument is a partial document update. Its operations are applied in order and atomically.
type patchDocument struct {
	condition  *selection // nil if the patch is unconditional
	operations []patchOperation
}

type patchOperation struct {
	op    string
	path  []string
	from  []string // source path of a move
	value value
}

// parsePatch reads the body of a PATCH request.
func parsePatch(text []byte) (*patchDocument, *failure) {
	v, err := parseValue(text)
	if err != nil {
		return nil, badRequest("The patch is not a JSON object: %s.", err)
	}
	o, f := patchOf(v)
	if f != nil {
		return nil, f
	}
	return readPatch(o)
}

// patchOf returns a patch body as an object. A bare array is treated as the list of operations.
func patchOf(v value) (*object, *failure) {
	switch v := v.(type) {
	case *object:
		return v, nil
	case []any:
		return &object{members: []member{{"operations", v}}}, nil
	}
	return nil, badRequest("The patch is not a JSON object: it is %s.", kindName(v))
}

func readPatch(o *object) (*patchDocument, *failure) {
	p := &patchDocument{}
	var list []any
	for _, m := range o.members {
		switch m.name {
		case "condition":
			text, ok := m.value.(string)
			if !ok {
				return nil, badRequest("The condition of the patch is %s, want a string.", kindName(m.value))
			}
			condition, err := parseCondition(text)
			if err != nil {
				return nil, queryFailure(err)
			}
			p.condition = condition
		case "operations":
			list, _ = m.value.([]any)
		default:
			return nil, badRequest("The patch has an unknown field %q.", m.name)
		}
	}
	if len(list) == 0 {
		return nil, badRequest("The patch has no operations.")
	}
	for i, v := range list {
		op, err := readPatchOperation(v)
		if err != nil {
			return nil, badRequest("For Operation(%d): %s.", i+1, err)
		}
		p.operations = append(p.operations, op)
	}
	return p, nil
}

func readPatchOperation(v value) (patchOperation, error) {
	o, ok := v.(*object)
	if !ok {
		return patchOperation{}, fmt.Errorf("it is %s, want an object", kindName(v))
	}
	var op patchOperation
	hasValue := false
	for _, m := range o.members {
		text, isText := m.value.(string)
		var err error
		switch {
		case m.name == "value":
			op.value, hasValue = m.value, true
		case !isText:
			err = fmt.Errorf("its %s is %s, want a string", m.name, kindName(m.value))
		case m.name == "op":
			op.op = strings.ToLower(text)
		case m.name == "path":
			op.path, err = parsePointer(text)
		case m.name == "from":
			op.from, err = parsePointer(text)
		default:
			err = fmt.Errorf("it has an unknown field %q", m.name)
		}
		if err != nil {
			return op, err
		}
	}
	if op.path == nil {
		return op, fmt.Errorf("it has no path")
	}
	switch op.op {
	case "add", "set", "replace", "remove": // a missing value is null
	case "incr":
		if _, ok := op.value.(number); !ok || !hasValue {
			return op, fmt.Errorf("the value of an increment must be a number")
		}
	case "move":
		if op.from == nil {
			return op, fmt.Errorf("a move needs from")
		}
		if len(op.path) > len(op.from) && slices.Equal(op.path[:len(op.from)], op.from) {
			return op, fmt.Errorf("a move cannot go into itself")
		}
	default:
		return op, fmt.Errorf("the operation %q is not one of add, set, replace, remove, incr and move", op.op)
	}
	for _, path := range [][]string{op.path, op.from} {
		if len(path) > 0 && (path[0] == "id" || slices.Contains(systemProperties, path[0])) {
			return op, fmt.Errorf("the property %q cannot be patched", path[0])
		}
	}
	return op, nil
}

// parsePointer parses a JSON pointer (RFC 6901). It rejects a pointer to the root.
func parsePointer(text string) ([]string, error) {
	if !strings.HasPrefix(text, "/") || text == "/" {
		return nil, fmt.Errorf("the path %q must start with / and name a property", text)
	}
	path := strings.Split(text[1:], "/")
	for i, name := range path {
		path[i] = strings.NewReplacer("~1", "/", "~0", "~").Replace(name)
	}
	return path, nil
}

// holds reports whether the item meets the patch's condition. It returns false if the condition is undefined
// or exceeds the work budget of a query.
func (p *patchDocument) holds(item *object) bool {
	if p.condition == nil || p.condition.where == nil {
		return true
	}
	r := row{work: newWork(time.Time{})}.with(p.condition.from[0].alias, item)
	return eval(p.condition.where, r) == true
}

// apply returns a patched copy of item. If an operation fails, it returns the result of the preceding
// operations together with the failure.
func (p *patchDocument) apply(item *object) (*object, *failure) {
	var current value = item
	for i, op := range p.operations {
		next, err := op.apply(current)
		if err != nil {
			return current.(*object), badRequest("For Operation(%d): %s.", i+1, err)
		}
		current = next
	}
	return current.(*object), nil
}

func (op patchOperation) apply(root value) (value, error) {
	switch op.op {
	case "remove":
		return change(root, op.path, removeStep)
	case "move":
		moved, err := valueAt(root, op.from)
		if err != nil {
			return nil, err
		}
		if root, err = change(root, op.from, removeStep); err != nil {
			return nil, err
		}
		return change(root, op.path, addStep(moved))
	case "add":
		return change(root, op.path, addStep(op.value))
	case "set":
		return change(root, op.path, setStep(op.value))
	case "replace":
		return change(root, op.path, replaceStep(op.value))
	}
	return change(root, op.path, incrementStep(op.value.(number)))
}

// change returns a copy of v that is modified at path. It copies only the objects and arrays along the path.
// The callback makes the modification: it receives the target's parent and name, and returns a new parent.
func change(v value, path []string, last func(parent value, name string) (value, error)) (value, error) {
	if len(path) == 1 {
		return last(v, path[0])
	}
	switch v := v.(type) {
	case *object:
		below, ok := v.get(path[0])
		if !ok {
			return nil, fmt.Errorf("the path segment %q does not exist", path[0])
		}
		changed, err := change(below, path[1:], last)
		if err != nil {
			return nil, err
		}
		return v.with(path[0], changed), nil
	case []any:
		i, err := elementIndex(path[0], len(v)-1)
		if err != nil {
			return nil, err
		}
		changed, err := change(v[i], path[1:], last)
		if err != nil {
			return nil, err
		}
		copied := slices.Clone(v)
		copied[i] = changed
		return copied, nil
	}
	return nil, fmt.Errorf("the path leads through %s at %q", kindName(v), path[0])
}

func valueAt(v value, path []string) (value, error) {
	for _, name := range path {
		switch of := v.(type) {
		case *object:
			below, ok := of.get(name)
			if !ok {
				return nil, fmt.Errorf("the path %q does not exist", "/"+strings.Join(path, "/"))
			}
			v = below
		case []any:
			i, err := elementIndex(name, len(of)-1)
			if err != nil {
				return nil, err
			}
			v = of[i]
		default:
			return nil, fmt.Errorf("the path leads through %s at %q", kindName(v), name)
		}
	}
	return v, nil
}

// elementIndex parses an array index, which must be between 0 and the given last index.
func elementIndex(text string, last int) (int, error) {
	i, err := strconv.ParseUint(text, 10, 31)
	if err != nil || text != strconv.FormatUint(i, 10) {
		return 0, fmt.Errorf("%q is not an index of an array", text)
	}
	if int(i) > last {
		return 0, fmt.Errorf("the index %s is beyond the end of the array", text)
	}
	return int(i), nil
}

func removeStep(parent value, name string) (value, error) {
	switch parent := parent.(type) {
	case *object:
		if _, ok := parent.get(name); !ok {
			return nil, fmt.Errorf("the property %q to remove does not exist", name)
		}
		return parent.without(name), nil
	case []any:
		i, err := elementIndex(name, len(parent)-1)
		if err != nil {
			return nil, err
		}
		return slices.Delete(slices.Clone(parent), i, i+1), nil
	}
	return nil, fmt.Errorf("%s has no %q to remove", kindName(parent), name)
}

// addStep implements "add": it creates or overwrites a property, or inserts an array element. The index "-"
// appends.
func addStep(v value) func(value, string) (value, error) {
	return func(parent value, name string) (value, error) {
		switch parent := parent.(type) {
		case *object:
			return parent.with(name, v), nil
		case []any:
			i := len(parent)
			if name != "-" {
				var err error
				if i, err = elementIndex(name, len(parent)); err != nil {
					return nil, err
				}
			}
			return slices.Insert(slices.Clone(parent), i, v), nil
		}
		return nil, fmt.Errorf("nothing can be added to %s", kindName(parent))
	}
}

// setStep implements "set": it creates or overwrites a property, or overwrites an existing array element.
func setStep(v value) func(value, string) (value, error) {
	return func(parent value, name string) (value, error) {
		if o, ok := parent.(*object); ok {
			return o.with(name, v), nil
		}
		return replaceStep(v)(parent, name)
	}
}

func replaceStep(v value) func(value, string) (value, error) {
	return func(parent value, name string) (value, error) {
		switch parent := parent.(type) {
		case *object:
			if _, ok := parent.get(name); !ok {
				return nil, fmt.Errorf("the property %q to replace does not exist", name)
			}
			return parent.with(name, v), nil
		case []any:
			i, err := elementIndex(name, len(parent)-1)
			if err != nil {
				return nil, err
			}
			copied := slices.Clone(parent)
			copied[i] = v
			return copied, nil
		}
		return nil, fmt.Errorf("%s has no %q to replace", kindName(parent), name)
	}
}

// incrementStep implements "incr": it adds its argument to a number. A missing property is set to the argument.
func incrementStep(by number) func(value, string) (value, error) {
	return func(parent value, name string) (value, error) {
		if o, ok := parent.(*object); ok {
			if _, exists := o.get(name); !exists {
				return o.with(name, by), nil
			}
		}
		old, err := valueAt(parent, []string{name})
		if err != nil {
			return nil, err
		}
		n, ok := old.(number)
		if !ok {
			return nil, fmt.Errorf("%q is %s and cannot be incremented", name, kindName(old))
		}
		result := sum(n, by)
		if isUndefined(result) {
			return nil, fmt.Errorf("incrementing %q overflows", name)
		}
		return replaceStep(result)(parent, name)
	}
}

// valueAt returns the string that the patch writes to a path, or "" if it writes none.
func (p *patchDocument) valueAt(path string) string {
	text := ""
	for _, op := range p.operations {
		if "/"+strings.Join(op.path, "/") == path {
			text, _ = op.value.(string)
		}
	}
	return text
}

// sum adds two numbers: exactly if they and the result are 64-bit integers, and as doubles otherwise.
func sum(a, b number) value {
	i, err := strconv.ParseInt(a.text, 10, 64)
	j, err2 := strconv.ParseInt(b.text, 10, 64)
	if err == nil && err2 == nil {
		if s := i + j; (s > i) == (j > 0) {
			return integerOf(s)
		}
	}
	return numberOf(a.f + b.f)
}
