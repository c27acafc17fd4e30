package mutation

// evidenceMutants break the invariants of packages evidence and preflight.
var evidenceMutants = []mutant{
	{
		"V1", "a record without its residual risk is written", "../test/evidence/run.go",
		`if missing := record.missing(); len(missing) > 0 {`, `if missing := record.missing(); len(missing) > 1 {`,
		"../test/evidence.TestAppend_RejectsIncompleteRecord",
	},
	{
		"V1", "verification ignores a missing field", "../test/evidence/verify.go",
		`if missing := loose.missing(); len(missing) > 0 {`, `if missing := loose.missing(); len(missing) > 1 {`,
		"../test/evidence.TestVerify_DetectsForgedContentInIntactChain",
	},
	{
		"V2", "a record's stated class is trusted", "../test/evidence/verify.go",
		`derived != r.Observed {`, `derived != r.Observed && r.Observed == "" {`,
		"../test/evidence.TestVerify_DetectsForgedContentInIntactChain",
	},
	{
		"V2", "the class that the projector reported is not compared", "../test/evidence/class.go",
		`	if class != last.Reported {
		return Unclassified
	}
`, ``,
		"../test/evidence.TestClass_FollowsFromStoredState",
	},
	{
		"V2", "an effect without a receipt counts as applied", "../test/evidence/class.go",
		`	case stands == nil:
		return Unclassified
`, `	case stands == nil && after.has(sent, before):
		return Applied
	case stands == nil:
		return Unclassified
`,
		"../test/evidence.TestClass_FollowsFromStoredState",
	},
	{
		"V3", "hashes are not recomputed", "../test/evidence/verify.go",
		`computed != hash {`, `computed != hash && hash == "" {`,
		"../test/evidence.TestVerify_DetectsAnyChangedValue",
	},
	{
		"V3", "the link to the previous record is not checked", "../test/evidence/verify.go",
		`if previous != v.previous {`, `if previous != v.previous && previous == "" {`,
		"../test/evidence.TestVerify_DetectsRemovedAddedOrMovedRecord",
	},
	{
		"V4", "a chain passes without a manifest or an expected head", "../test/evidence/verify.go",
		`	if manifest == nil {
		if head == "" {`, `	if manifest == nil {
		if head == "" && v.Head == "" {`,
		"../test/evidence.TestVerify_DetectsRecomputedChainByHead",
	},
	{
		"V4", "the expected head is not compared", "../test/evidence/verify.go",
		`if head != "" && head != v.Head {`, `if head != "" && v.Head == "" {`,
		"../test/evidence.TestVerify_DetectsRecomputedChainByHead",
	},
	{
		"V5", "all runs share one directory", "../test/evidence/run.go",
		`r.dir = filepath.Join(dir, r.name)`, `r.dir = filepath.Join(dir, "run")`,
		"../test/evidence.TestRun_SerialisesAppendsInItsOwnDirectory",
	},
	{
		"V6", "a probe may be left out", "../test/evidence/verify.go",
		`if found != 1 {`, `if found > 1 {`,
		"../test/evidence.TestVerify_DetectsForgedContentInIntactChain",
	},
	{
		"V7", "a source that is due for review fails the run", "../test/evidence/verify.go",
		`return !failed && len(r.Problems) == 0
}`, `return !failed && len(r.Problems) == 0 && len(r.Notices(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) == 0
}`,
		"../test/evidence.TestVerify_PassesCompleteRun",
	},
	{
		"V8", "an invalid run contradicts what its probes saw", "../test/evidence/page.go",
		`shown := len(v.Invalid()) == 0 && `, `shown := `,
		"../test/evidence.TestWritePage_FailedPreflightWithdrawsConclusions",
	},
	{
		"V8", "a failed preflight check is ignored", "../test/evidence/verify.go",
		`if record.Preflight != nil && !record.Preflight.Holds {`, `if record.Preflight != nil && record.Preflight.Reliance == "" {`,
		"../test/evidence.TestWritePage_FailedPreflightWithdrawsConclusions",
	},
	{
		"F5", "no probe queries with IS_STRING", "azure/preflight/forms.go",
		`IS_STRING(c.status) AND `, ``,
		"azure/preflight.TestProbes_CoverTheRequestsInTheSource",
	},
	{
		"F6", "a rejected patch without a condition passes as a fallback", "azure/preflight/forms.go",
		`condition != "" && (unsupported(code)`, `(unsupported(code)`,
		"azure/preflight.TestRun_FailsOnARequestWithoutAPlainForm",
	},
}
