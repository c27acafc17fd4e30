package mutation

// recordedMutants break the invariants about which idempotency key is reported for a step, and which result an
// operator may store when resolving a step.
var recordedMutants = []mutant{
	{
		"C25", "a replaced key is shown as the step's", "claim/sent.go",
		`a.KeyRun == keyRun && `, ``,
		"claim.TestSent_WithoutARecordedCall",
	},
	{
		"C26", "a resolve stores a guessed value", "claim/expected.go",
		`err != nil && !r.Force`, `err != nil && r.Force`,
		"claim.TestResolve_RejectsAGuessedValue",
	},
}
