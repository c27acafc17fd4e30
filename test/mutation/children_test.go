package mutation

// childMutants break the invariants of a workflow's children.
var childMutants = []mutant{
	{
		"C36", "a parent does not store that its children exist", "core/worker/children.go",
		`c.Children.Created = true`, `c.Children.Created = false`,
		"../test/model.TestChildren_HoldInEveryInterleaving",
	},
	{
		"C36", "a child's message creates its claim", "decode/decoder/child.go",
		`t.NeedsClaim = true`, `t.NeedsClaim = false`,
		"../test/model.TestChildren_HoldInEveryInterleaving",
	},
	{
		"C36", "a later step reuses the ids of children", "core/claim/workflow.go",
		`Children{Total: c.Children.Total}`, `Children{}`,
		"core/claim.TestChildren_HaveNewIDsInEachStep",
	},
	{
		"C36", "a step with open children is resolved", "core/claim/resolve.go",
		`case current.Children.Open > 0:`, `case false:`,
		"core/claim.TestChildren_KeepTheirStepOpen",
	},
	{
		"C36", "an assertion applies to a step with open children", "core/claim/acquire.go",
		`old.Children.Open > 0`, `false`,
		"core/claim.TestChildren_KeepTheirStepOpen",
	},
	{
		"C36", "a cancelled child with an unknown effect counts as settled", "core/claim/children.go",
		`c.Finished() && c.Effect() != journal.EffectUnknown`, `c.Finished()`,
		"core/claim.TestChild_IsSettledOnlyWithAFinalKnownEffect",
	},
	{
		"C36", "an acquisition shortens a child's retention", "core/claim/workflow.go",
		` && c.Parent == nil`, ``,
		"core/claim.TestChild_OutlastsItsParentsRound",
	},
	{
		"C37", "a rejected child can be replayed", "core/claim/update.go",
		`f.Rejection != nil`, `false`,
		"core/claim.TestChild_CancelsItselfWhenRejected",
	},
	{
		"C37", "a child with an unknown effect is cancelled", "core/claim/stop_decision.go",
		`case c.Effect() == journal.EffectUnknown:`, `case c.Effect() == journal.EffectUnknown && false:`,
		"core/claim.TestStop_RejectsAChildThatMayHaveActed",
	},
	{
		"C37", "a cancel interrupts a child's call", "core/claim/stop_decision.go",
		`StopDecision{Refusal: ErrLeased}`, `StopDecision{Stops: true}`,
		"core/claim.TestStop_RejectsAChildThatMayHaveActed",
	},
	{
		"C37", "a cancelled parent still protects its children", "core/claim/children_stop.go",
		`parent.Stopped()`, `false`,
		"core/claim.TestStopChildren_CancelsEveryDescendant",
	},
	{
		"C38", "a successor starts without a replay", "core/claim/successors.go",
		`c.Run > c.NewestChildren()`, `c.Run >= c.NewestChildren()`,
		"core/claim.TestSuccessor_GetsANewNumberInALaterRun",
	},
	{
		"C38", "a successor does not inherit the idempotency key", "core/claim/successors.go",
		`; newKeys {`, `; true {`,
		"core/claim.TestSuccessor_InheritsTheKey",
	},
	{
		"C41", "the cancel of a child succeeds although a replay may run it again", "core/claim/children_rejected.go",
		`next.Failure.Replaceable = false`, `next.Failure.Replaceable = true`,
		"core/claim.TestRejectedChild_EndsInOneWay",
	},
	{
		"C41", "a rejected child does not store its successor", "core/claim/successors_read.go",
		`next.Successor = successor`, `next.Successor = ""`,
		"core/claim.TestRejectedChild_EndsInOneWay",
	},
	{
		"C41", "the children of a successor ignore those of its predecessor", "core/claim/successors.go",
		`predecessor.Children.Total > 0`, `false`,
		"../test/library.TestSuccessors_SkipWhatAnOperatorHasEnded",
	},
	{
		"C38", "a child with a signal gets a successor", "core/claim/successors.go",
		` && !c.HasLaterInput()`, ``,
		"core/claim.TestReplaceable_ExcludesAChildWithLaterInput",
	},
	{
		"C38", "a child that has had an unknown outcome gets a new key", "core/claim/successors_read.go",
		` || !c.proven()`, ``,
		"../test/library.TestSuccessors_RunACorrectionUnderNewKeys",
	},
	{
		"W12", "a child checks only its parent", "core/worker/ancestors.go",
		`parent = r.claim.Parent`, `parent = nil`,
		"../test/library.TestChildren_DoNotStartBelowAStoppedTask",
	},
	{
		"W12", "a failed read of an ancestor lets a child start", "core/worker/ancestors.go",
		`case err != nil:`, `case false:`,
		"../test/library.TestChildren_NeedARecentReadOfTheirParent",
	},
}
