package mutation

// cosmosMutants break the ways in which package cosmos recovers from failed or rejected requests.
var cosmosMutants = []mutant{
	{
		"K12", "a write goes ahead on a database of another format", "azure/cosmos/operation.go",
		`o.write && !o.format`, `o.write && !o.format && !o.create`,
		"azure/cosmos.TestFormat_OtherVersionRejectsEveryWrite",
	},
	{
		"K13", "a worker that starts in an outage accepts any account", "wiring/workersvc/standalone.go",
		`s.conns.Cosmos.CheckAccount(); err != nil`, `s.conns.Cosmos.CheckAccount(); false`,
		"../test/library.TestAccount_UnsuitableOneStopsAWorker",
	},
	{
		"K12", "a newer format is accepted", "azure/cosmos/format.go",
		`version == message.Format`, `version >= message.Format`,
		"azure/cosmos.TestFormat_OtherVersionRejectsEveryWrite",
	},
	{
		"K12", "a service receives before it knows the format", "wiring/process/format.go",
		`err == nil || errors.Is(err, message.ErrUpgradeRequired) {
			return err`, `err == nil || errors.Is(err, message.ErrUpgradeRequired) {
			return nil`,
		"../test/library.TestFormat_OtherVersionStopsEveryService",
	},
	{
		"K11", "the plain form of a patch ignores its condition", "azure/cosmos/patch.go",
		`if !p.holds(current) || required != nil`, `if required != nil`,
		"azure/cosmos.TestFallback_RetainsEveryCondition",
	},
	{
		"K11", "the plain form of a batch has no If-Match", "azure/cosmos/patch.go",
		`{IfMatchETag: p.ifMatch}`, `{}`,
		"azure/cosmos.TestFallback_ChecksAgainAfterAnotherWrite",
	},
	{
		"K11", "a write with an unknown outcome is repeated in the plain form", "azure/cosmos/fallback.go",
		` && f == formChangeFeed {`, ` {`,
		"azure/cosmos.TestFallback_DoesNotRepeatAWriteThatMayBeApplied",
	},
	{
		"K11", "the plain form is used for ever", "azure/cosmos/fallback.go",
		`if time.Now().Before(state.plainUntil) {`, `if !state.plainUntil.IsZero() {`,
		"azure/cosmos.TestFallback_IsRememberedAndExpires",
	},
	{
		"K9", "a rejected session token is retained", "azure/cosmos/session.go",
		`cmp.Or(primaryToken(ctx, items, key, id), token)`, `cmp.Or(token, primaryToken(ctx, items, key, id))`,
		"azure/cosmos.TestSession_ReplacesRejectedToken",
	},
	{
		"K9", "a session token is dropped if the primary does not respond", "azure/cosmos/session.go",
		`cmp.Or(primaryToken(ctx, items, key, id), token)`, `cmp.Or(primaryToken(ctx, items, key, id), "")`,
		"azure/cosmos.TestSession_RetainsTokenUntilPrimaryResponds",
	},
	{
		"K9", "a session adopts the token of a lagging replica", "azure/cosmos/session.go",
		`o.session = suspectMark + token`, `o.session = suspectMark + o.session`,
		"azure/cosmos.TestSession_RetainsTokenUntilPrimaryResponds",
	},
	{
		"K10", "a failed operation starts no discovery", "azure/cosmos/operation.go",
		`d.recheck(ctx, err)`, `d.recheck(ctx, nil)`,
		"azure/cosmos.TestFailover_ResumesWithinAMinute",
	},
	{
		"K10", "a failed request of an outbox starts no discovery", "azure/cosmos/failover.go",
		`p.d.recheck(ctx, failure)`, `p.d.recheck(ctx, errors.Join(failure, message.ErrNotFound))`,
		"azure/cosmos.TestFailover_ResumesWithinAMinute",
	},
	{
		"K10", "the SDK waits for partition key ranges for ever", "azure/cosmos/failover.go",
		`message.Within(ctx, p.d.options.Timeout)`, `message.Within(ctx, time.Hour)`,
		"azure/cosmos.TestFailover_ResumesWithinAMinute",
	},
	{
		"K10", "the SDK repeats its request for partition key ranges in the old region", "azure/cosmos/connection.go",
		`c.retired.Store(true)`, `c.retired.Store(false)`,
		"azure/cosmos.TestFailover_ResumesWithinAMinute",
	},
	{
		"K10", "every failure starts a discovery", "azure/cosmos/failover.go",
		`d.rediscover(recheckAfter)`, `d.rediscover(0)`,
		"azure/cosmos.TestFailover_LimitsDiscoveries",
	},
	{
		"K10", "a position in the change feed outlives its region", "azure/cosmos/feed.go",
		`from.Region != "" && from.Region != region`, `false`,
		"azure/cosmos.TestFailover_RestartsTheChangeFeed",
	},
}
