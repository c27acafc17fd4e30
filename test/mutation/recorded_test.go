package mutation

// recordedMutants break the invariants on the idempotency key that a step shows, and on the value that a resolve
// stores.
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
