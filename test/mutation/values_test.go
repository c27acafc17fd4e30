package mutation

// valueMutants break the storage of large results.
var valueMutants = []mutant{
	{
		"C34", "a wait does not extend the values", "core/claim/attachments.go",
		`needed := next.retention() - ValueSlack`, `needed := ValueSlack`,
		"core/claim.TestValue_OutlastsAWait",
	},
	{
		"C34", "a claim is written although its value was not extended", "core/claim/attachments.go",
		`return fmt.Errorf("%w: %s", message.ErrTransient, err.Error())`, `return nil`,
		"core/claim.TestValue_FailedExtensionPreventsTheWrite",
	},
	{
		"C34", "an altered value is read", "core/claim/attachments.go",
		`message.LargeValueOf(value).Digest != v.Digest`, `len(value) == 0`,
		"core/claim.TestValue_RejectsOtherContent",
	},
	{
		"C34", "a late create shortens a value's life", "azure/cosmos/value.go",
		`creating(o.id, document)`, `upserting(o.id, document)`,
		"core/claim.TestValue_OutlastsAWait",
	},
	{
		"C34", "a late extension shortens a value's life", "azure/cosmos/attachments.go",
		`patching(item, item, p, condition)`, `patching(item, item, p, nil)`,
		"core/claim.TestValue_OutlastsAWait",
	},
}
