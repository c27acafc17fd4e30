package mutation

// ruleOutMutants break the rules for a step in a transaction.
var ruleOutMutants = []mutant{
	{
		"W16", "any call that was not applied clears earlier calls", "core/worker/step.go",
		`o.Kind == handler.NotApplied && o.Cause == handler.NeverApplied {`, `o.Kind == handler.NotApplied {`,
		"core/worker.TestRuleOut_ClearsEarlierDoubt",
	},
	{
		"W35", "an obstructed key is replayed under that key", "core/journal/decide.go",
		`(o.Cause == handler.Stored || o.Cause == handler.Obstructed) && step.Idempotent`, `o.Cause == handler.Stored && step.Idempotent`,
		"core/worker.TestObstructedKey_NeedsAnOperator",
	},
	{
		"C60", "each attempt replaces the secret", "core/claim/acquire.go",
		`cmp.Or(old.Secret, a.req.Secret)`, `cmp.Or(a.req.Secret, old.Secret)`,
		"core/claim.TestSecret_LastsUntilTheErase",
	},
}
