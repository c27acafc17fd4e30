package jq

import (
	"fmt"
	"reflect"

	"github.com/itchyny/gojq"
)

// program is a compiled jq expression that checks the evaluation's limits (see meter) before each operation whose cost
// depends on its operands. It runs one evaluation at a time.
//
// gojq has no hook for this, so this file reads and changes its unexported fields. docs/internals/adr/memory.md
// explains why the public API is not enough.
type program struct {
	code         *gojq.Code
	meter        *meter
	runs         int
	patterns     patterns
	nulls        nullTrace
	instrumented bool // false in the fallback; see selftest.go
}

// native is the signature of the functions that gojq implements in Go.
type native = func(Value, []Value) Value

// machineState names the fields of a running program that hold memory.
var machineState = []string{"stack", "paths", "scopes", "values", "forks", "args"}

var withRequired = gojq.WithFunction(requiredFunc, 2, 2, required)

// plainProgram compiles a query, without the checks that instrument adds.
func plainProgram(query *gojq.Query) (*program, error) {
	p := &program{}
	code, err := gojq.Compile(query, withRequired, gojq.WithFunction(readFunc, 2, 2, p.nulls.read), gojq.WithFunction(absorbFunc, 1, 1, p.nulls.absorb))
	if err != nil {
		return nil, fmt.Errorf("invalid jq expression: %w", err)
	}
	p.code = code
	return p, nil
}

// instrument changes the compiled code so that each costly operation is charged to the meter. A native function is
// simply wrapped. Any other costly instruction is replaced by a jump to new code at the end of the program. That code
// runs the instruction together with a call of the meter, and jumps back.
func (p *program) instrument() (err error) {
	defer recoverInternal(&err)
	codes := field(reflect.ValueOf(p.code), "codes")
	n := codes.Len()
	for pc := range n {
		original := codes.Index(pc).Interface()
		operand := field(codes.Index(pc), "v")
		detour := func(instructions ...any) {
			codes.Index(pc).Set(reflect.ValueOf(instruction(original, "jump", codes.Len())))
			for _, i := range append(instructions, instruction(original, "jump", pc+1)) {
				codes.Set(reflect.Append(codes, reflect.ValueOf(i)))
			}
		}
		probe := func(estimate estimator) any {
			return instruction(original, "call", [3]any{p.guard(estimate, func(v Value, _ []Value) Value { return v }), 0, "_meter"})
		}
		switch opName(field(codes.Index(pc), "op")) {
		case "call":
			if f, ok := operand.Interface().([3]any); ok { // function, arity, name
				name := f[2].(string)
				estimate := estimatorOf(name)
				if estimate == nil {
					return fmt.Errorf("%w: the cost of its function %s is unknown", ErrInternal, name)
				}
				guarded := p.guard(estimate, f[0].(native))
				if name == "_add" {
					guarded = p.appending(guarded)
				} else if search, ok := textSearches[name]; ok {
					guarded = p.searching(name, search, guarded)
				}
				operand.Set(reflect.ValueOf([3]any{guarded, f[1], f[2]}))
			}
		case "iter":
			detour(probe(iterationCost), original)
		case "pathend":
			detour(original, probe(copyCost))
		case "index":
			if key := operand.Interface(); TypeOf(key) != "string" {
				detour(probe(func(p *program, v Value, _ []Value) cost { return p.indexCost(v, key) }), original)
			}
		}
	}
	// gojq expects the last instruction to be the program's return. The loop above may have appended instructions after
	// it, so append the return again.
	codes.Set(reflect.Append(codes, codes.Index(n-1)))
	// addMachine reads the private fields of gojq that machineState names. Call it once, so that a gojq version without
	// those fields causes an error here, and not during an evaluation.
	new(heap).addMachine(p.code.Run(nil))
	p.instrumented = true
	return nil
}

func (p *program) guard(estimate estimator, f native) native {
	return func(v Value, args []Value) Value {
		if !p.meter.charge(estimate(p, v, args)) {
			return p.meter.err
		}
		return f(v, args)
	}
}

// appending wraps gojq's + operator, so that meter.concatenate handles appending to a string of more than 1 KiB.
func (p *program) appending(add native) native {
	return func(v Value, args []Value) Value {
		left, _ := args[0].(string)
		if right, ok := args[1].(string); ok && len(left) > 1<<10 {
			return p.meter.concatenate(left, right)
		}
		return add(v, args)
	}
}

// instruction returns a new gojq bytecode instruction with the named opcode. gojq does not export the type, so the
// first argument is an existing instruction from which to take it.
func instruction(like any, name string, operand any) any {
	i := reflect.New(reflect.TypeOf(like).Elem())
	field(i, "v").Set(reflect.ValueOf(operand))
	// Try each opcode until one has this name. If none does, gojq's String method panics, which ends the loop.
	for op := field(i, "op"); opName(op) != name; {
		op.SetInt(op.Int() + 1)
	}
	return i.Interface()
}

func opName(op reflect.Value) string { return op.Interface().(fmt.Stringer).String() }

// field returns an unexported field of the struct at a pointer.
func field(pointer reflect.Value, name string) reflect.Value {
	return exported(pointer.Elem().FieldByName(name))
}

func exported(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
}

// owns reports whether a jq assignment has allocated the array or object v itself, and so changes it in place.
// allocator is gojq's set of the addresses that the assignment has allocated. Before gojq 0.12.21, its keys are uintptr
// values instead of pointers.
func owns(allocator, v Value) bool {
	set, address := reflect.ValueOf(allocator), reflect.ValueOf(reflect.ValueOf(v).UnsafePointer())
	if set.Type().Key().Kind() == reflect.Uintptr {
		address = reflect.ValueOf(address.Pointer())
	}
	return set.MapIndex(address).IsValid()
}

// releaseCopies lets Go free the arrays and objects that a jq assignment has copied and no longer uses. gojq lists
// those copies in a set, the allocator. Since gojq 0.12.21, that set keeps even an overwritten copy alive until the
// assignment ends. So releaseCopies removes from the set every copy that h has not found in use.
func (h *heap) releaseCopies() {
	if len(h.allocators) == 0 {
		return
	}
	inUse := make(map[uintptr]bool, len(h.blocks))
	for last, size := range h.blocks {
		inUse[last+1-uintptr(size)] = true
	}
	for _, set := range h.allocators {
		for address := range set.Seq() {
			if !inUse[address.Pointer()] {
				set.SetMapIndex(address, reflect.Value{})
			}
		}
	}
}

// addMachine counts the stacks and variables of a running program.
func (h *heap) addMachine(machine gojq.Iter) {
	for _, name := range machineState {
		h.addInternal(field(reflect.ValueOf(machine), name))
	}
}

// addInternal counts one of gojq's own data structures, and the values in it.
func (h *heap) addInternal(v reflect.Value) {
	h.steps++
	switch v.Kind() {
	case reflect.Interface:
		h.add(*exported(v).Addr().Interface().(*Value))
	case reflect.Pointer:
		if !v.IsNil() {
			h.addInternal(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			h.addInternal(v.Field(i))
		}
	case reflect.Array:
		for i := range v.Len() {
			h.addInternal(v.Index(i))
		}
	case reflect.Slice:
		size := int(v.Type().Elem().Size())
		for i := range min(v.Len(), h.claim(v.Pointer(), v.Cap()*size)/size) {
			h.addInternal(v.Index(i))
		}
	}
}
