package mutation

// exclusiveHistoryMutants break each rule that decides whether an exclusive key is free, and the rules for a task that waits for one.
var exclusiveHistoryMutants = []promiseMutant{
	{mutant{
		invariants: only + "FREED", description: "a completed task keeps its exclusive key", file: "core/exclusive/rules.go",
		original: `case claim.StatusCompleted:
		return true`, replacement: `case claim.StatusCompleted:
		return false`,
	}, "accounts"},
	{mutant{
		invariants: only + "FREED", description: "a claim that no longer exists keeps its exclusive key", file: "core/exclusive/rules.go",
		original: `holder.Claim.Exclusion.Key != key {
		return true`, replacement: `holder.Claim.Exclusion.Key != key {
		return holder != nil`,
	}, "accounts"},
	{mutant{
		invariants: only + "APART", description: "an expired lease frees an exclusive key", file: "core/exclusive/rules.go",
		original: `default:
		return false`, replacement: `default:
		return !c.Released && holder.Age > time.Duration(c.LeaseSeconds)*time.Second`,
	}, "accounts"},
	{mutant{
		invariants: only + "APART", description: "a task that sleeps or retries frees its exclusive key", file: "core/exclusive/rules.go",
		original: `default:
		return false`, replacement: `default:
		return c.Released`,
	}, "accounts"},
	{mutant{
		invariants: only + "FREED", description: "a failure without an effect keeps its exclusive key", file: "core/exclusive/rules.go",
		original: `return !c.HalfDone()`, replacement: `return c.Effect() == "compensated"`,
	}, "accounts"},
	{mutant{
		invariants: only + "FREED", description: "a compensated failure keeps its exclusive key", file: "core/exclusive/rules.go",
		original: `return !c.HalfDone()`, replacement: `return c.Effect() == "none"`,
	}, "accounts"},
	{mutant{
		invariants: only + "APART", description: "a replay does not wait for its exclusive key", file: "core/exclusive/turn.go",
		original: `case t.item.Holder == c.ID:`, replacement: `case t.item.Holder == c.ID, c.Run > 1:`,
	}, "accounts"},
	{mutant{
		invariants: only + "FRESH", description: "a replay continues with what it read before it freed its exclusive key", file: "core/claim/exclusive.go",
		original: `!c.HalfDone() && c.HasRead()`, replacement: `!c.HalfDone() && false`,
	}, "accounts"},
	{mutant{
		invariants: only + "APART", description: "a failure with a partial effect frees its exclusive key", file: "core/exclusive/rules.go",
		original: `return !c.HalfDone()`, replacement: `return c.Effect() != "unknown"`,
	}, "accounts"},
	{mutant{
		invariants: only + "APART", description: "a failure with an unknown effect frees its exclusive key", file: "core/exclusive/rules.go",
		original: `return !c.HalfDone()`, replacement: `return c.Effect() != "partial"`,
	}, "accounts"},
	{mutant{
		invariants: only + "FREED", description: "a cancelled task keeps its exclusive key although nothing may act", file: "core/claim/exclusive.go",
		original: `c.Children.Open == 0 {`, replacement: `c.Children.Open < 0 {`,
	}, "accounts"},
	{mutant{
		invariants: only + "FREED", description: "a cancelled task keeps its exclusive key after the replay delay", file: "core/claim/exclusive.go",
		original: `c.ReplayDelay(DefaultReplayDelay) - idle`, replacement: `2*c.ReplayDelay(DefaultReplayDelay) - idle`,
	}, "accounts"},
	{mutant{
		invariants: only + "APART", description: "a cancel frees an exclusive key although a call may act", file: "core/claim/exclusive.go",
		original: `c.Effect() != journal.EffectUnknown && c.Children.Open == 0`, replacement: `c.Effect() == journal.EffectNone || c.Children.Open == 0`,
	}, "accounts"},
	{mutant{
		invariants: only + "APART", description: "a cancel frees an exclusive key although a child may act", file: "core/claim/exclusive.go",
		original: `c.Effect() != journal.EffectUnknown && c.Children.Open == 0`, replacement: `c.Effect() != journal.EffectUnknown || c.Children.Open > 0`,
	}, "accounts"},
	{mutant{
		invariants: only + "APART", description: "an erase frees an exclusive key although a call may act", file: "core/claim/erase.go",
		original: `c.erasedExclusion(age)`, replacement: `Exclusion{}`,
	}, "accounts"},
	{mutant{
		invariants: only + "FREED", description: "a discard leaves an exclusive key blocked", file: "tasks/deadletter/scope.go",
		original: `m.belongsToHolder()`, replacement: `false`,
	}, "accounts"},
	{mutant{
		invariants: only + "FRESH", description: "a replay continues with what it passed to Continue before it freed its exclusive key", file: "core/journal/exclusive.go",
		original: `j.Rounds.Payload != "" || `, replacement: ``,
	}, "accounts"},
	{mutant{
		invariants: only + "FREED", description: "an expired task that has done nothing keeps its exclusive key", file: "core/worker/exclusive.go",
		original: `g.Claims.FreeExpiredKey(ctx, c)`, replacement: `nil`,
	}, "accounts"},
	{mutant{
		invariants: only + "FREED", description: "an erase blocks an exclusive key again", file: "core/claim/exclusive.go",
		original: `c.CancelDelay(age) <= 0`, replacement: `false`,
	}, "accounts"},
	{mutant{
		invariants: only + "PATIENT", description: "a task fails behind an exclusive key that changes hands", file: "core/exclusive/limit.go",
		original: `message.Latest(wait.Since, held.Since)`, replacement: `wait.Since`,
	}, "accounts"},
	{mutant{
		invariants: only + "CERTAIN", description: "a task that waits for its exclusive key is in doubt", file: "core/journal/journal.go",
		original: `j.ForgetAttempts()
		return`, replacement: `return`,
	}, "accounts"},
	{mutant{
		invariants: only + "INLINE", description: "an ordered task takes a free key although an earlier one waits", file: "core/exclusive/order.go",
		original: `s.Blocker, err = k.clearFront(ctx, d, own, now)`, replacement: `_, err = k.clearFront(ctx, d, own, now)`,
	}, "listings"},
	{mutant{
		invariants: only + "INLINE", description: "an ordered task is replayed although it has lost its place", file: "core/exclusive/order_turn.go",
		original: `return c, LostPlace(c), nil`, replacement: `return c, false, nil`,
	}, "listings"},
	{mutant{
		invariants: only + "INLINE", description: "replays out of order race for their key", file: "core/delivery/order.go",
		original: `return strings.HasPrefix(d.MessageID, "replay/")`, replacement: `return false`,
	}, "listings"},
}
