package queues

import (
	"errors"
	"strings"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
)

// This file checks, without Azure, a start or signal that is stored now and sent later. Its caller can still act on an
// error now. setup has only the caller's own settings.

// Check returns an error for a start that the workers would reject whatever they have recorded.
func (r StartRequest) Check(setup registry.Setup) error {
	_, err := r.fingerprint()
	if err != nil {
		return err
	}
	return checkRef(r.Ref, setup, setup.Type != "")
}

// CheckSignal returns an error for a signal that the workers would reject whatever they have recorded.
func CheckSignal(r tasks.SignalRequest, setup registry.Setup, to tasks.Ref) error {
	_, err := journal.NewSignal(r.Name, r.Value, r.Key, "")
	if err != nil {
		return err
	}
	if err := checkLengths(to); err != nil {
		return err
	}
	return checkRef(to, setup, !leadingClaimID.MatchString(to.Key)) // a child's key or id needs no message type
}

func checkRef(a tasks.Ref, setup registry.Setup, needsType bool) error {
	untyped := setup.TypeFrom == decoder.NoType || setup.TypeFrom == "" && setup.Type != "" // only then may a task have no message type
	switch {
	case strings.TrimSpace(a.Key) == "":
		return errors.New("the key is empty: set Key")
	case needsType && !untyped && a.MessageType == "":
		return errors.New(`its message type is required: set MessageType, which for a started task defaults to its handler's name, or give this Worker the workers' Type and TypeFrom`)
	}
	return nil
}
