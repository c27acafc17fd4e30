package mutation

// recordedMutants mislead an operator about a key or a value.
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
