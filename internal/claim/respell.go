package claim

// A repair of an execution may change only the spelling of a number, such as 2.0 to 2. The
// fingerprint does not show that, so the runs of the repairs tell such payloads apart.

// bringsRepair reports whether an execution's message has a repair that c can store and has not.
func (r *Request) bringsRepair(c *Claim) bool {
	return r.Source.HasExecution && r.Repair != nil && r.Repair.Run > c.RepairedIn() && r.Run > c.Run && c.Repairable() == nil
}

// precedesRepair reports whether an execution's message is of a run before c's last repair (C21).
func (r *Request) precedesRepair(c *Claim) bool {
	return r.Source.HasExecution && r.Run < c.RepairedIn()
}
