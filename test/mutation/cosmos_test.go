package mutation

// cosmosMutants break the recovery of the Cosmos DB adapter.
var cosmosMutants = []mutant{
	{
		"K9", "a rejected session token is retained", "cosmos/session.go",
		`cmp.Or(primaryToken(ctx, items, key, id), token)`, `cmp.Or(token, primaryToken(ctx, items, key, id))`,
		"cosmos.TestSession_ReplacesRejectedToken",
	},
	{
		"K9", "a session token is dropped if the primary does not respond", "cosmos/session.go",
		`cmp.Or(primaryToken(ctx, items, key, id), token)`, `cmp.Or(primaryToken(ctx, items, key, id), "")`,
		"cosmos.TestSession_RetainsTokenUntilPrimaryResponds",
	},
	{
		"K9", "a session adopts the token of a lagging replica", "cosmos/session.go",
		`o.session = suspectMark + token`, `o.session = suspectMark + o.session`,
		"cosmos.TestSession_RetainsTokenUntilPrimaryResponds",
	},
}
