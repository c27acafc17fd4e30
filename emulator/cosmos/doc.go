// Package cosmos emulates a Cosmos DB account (NoSQL API) over HTTP, in memory or on disk, for testing programs
// that use the real SDK. It shares no code with the programs under test. Where Azure's behaviour is uncertain, it
// chooses the stricter interpretation.
//
// Supported: databases, containers, offers, point operations with ETags, _self links, conditional patch, TTL,
// unique keys, transactional batch, bulk, hierarchical partition keys, the latest-version change feed, queries and
// query plans. 64-bit integers are stored exactly. Other numbers become doubles, so 10.50 is returned as 10.5.
//
// Rejected with an error that names the feature: stored procedures, triggers, UDFs, computed properties, users,
// permissions, attachments, direct mode, the all-versions change feed, and spatial, full-text and vector queries.
//
// Limits: 2 MB per item or batch, 100 operations per batch, 10 per patch, 1,023 bytes per ID, 2,048 per partition
// key, 128 JSON levels, 4 MB per page, and 512 KB and 10 JOINs per query.
//
// Queries support DISTINCT, TOP, JOIN, GROUP BY, ORDER BY, OFFSET LIMIT, LIKE and subqueries without GROUP BY. As
// in Azure, the gateway serves only filters and projections across partitions, and sorting by several properties
// needs a composite index. Query plans do not combine DISTINCT with aggregates. Regular expressions use Go syntax.
//
// Unlike in Azure, splits are instant, a container's partitions share one LSN sequence, and If-Modified-Since
// accepts the Go SDK's UTC as well as GMT.
//
// The hub (control.Hub) supplies the clock, the event log and the fault rules, which hold, drop or fail matching
// requests. Its switches, such as "cosmos.if-match", each disable one guarantee so that mutation tests can
// check that a test notices.
//
// Queries may call these functions:
//
//   - Aggregates: COUNT, COUNTIF, SUM, MIN, MAX, AVG
//   - Types: IS_ARRAY, IS_BOOL, IS_DEFINED, IS_FINITE_NUMBER, IS_INTEGER, IS_NULL, IS_NUMBER, IS_OBJECT,
//     IS_PRIMITIVE, IS_STRING, IIF
//   - Strings: CONCAT, CONTAINS, ENDSWITH, INDEX_OF, LASTINDEXOF, LEFT, LENGTH, LOWER, LTRIM, REGEXMATCH, REPLACE,
//     REPLICATE, REVERSE, RIGHT, RTRIM, STARTSWITH, STRINGEQUALS, STRINGJOIN, STRINGSPLIT, STRINGTOARRAY,
//     STRINGTOBOOLEAN, STRINGTONULL, STRINGTONUMBER, STRINGTOOBJECT, SUBSTRING, TOSTRING, TRIM, UPPER
//   - Numbers: ABS, ACOS, ASIN, ATAN, ATN2, CEILING, COS, COT, DEGREES, EXP, FLOOR, LOG, LOG10, NUMBERBIN, PI,
//     POWER, RADIANS, RAND, ROUND, SIGN, SIN, SQRT, SQUARE, TAN, TRUNC, INTADD, INTBITAND, INTBITLEFTSHIFT,
//     INTBITNOT, INTBITOR, INTBITRIGHTSHIFT, INTBITXOR, INTDIV, INTMOD, INTMUL, INTSUB
//   - Arrays and objects: ARRAY_CONCAT, ARRAY_CONTAINS, ARRAY_CONTAINS_ALL, ARRAY_CONTAINS_ANY, ARRAY_LENGTH,
//     ARRAY_SLICE, CHOOSE, OBJECTTOARRAY, SETINTERSECT, SETUNION
//   - Time: DATETIMEADD, DATETIMEDIFF, DATETIMEFROMPARTS, DATETIMEPART, DATETIMETOTICKS, DATETIMETOTIMESTAMP,
//     GETCURRENTDATETIME, GETCURRENTDATETIMESTATIC, GETCURRENTTICKS, GETCURRENTTICKSSTATIC, GETCURRENTTIMESTAMP,
//     GETCURRENTTIMESTAMPSTATIC, TICKSTODATETIME, TIMESTAMPTODATETIME
//
// Invariants:
//
//	V1  A precondition (If-Match, a patch condition or ID uniqueness) is checked under the same lock as the
//	    write. Among concurrent writers with the same ETag, exactly one succeeds.
//	V2  A transactional batch is atomic and isolated.
//	V3  If a fault rule holds a request before it is applied, and the client disconnects, the request is discarded
//	    unless the rule sets Late.
//	V4  The Date header and _ts both use the emulator's clock, so their difference in one response is the item's
//	    age regardless of other clocks.
//	V5  Requests that are not signed with the account key are rejected.
//	V6  Azure's limits apply: 2 MB per item or batch, 100 operations per batch, 10 per patch and 1023 bytes per
//	    ID.
//	V7  Queries that Azure's gateway cannot serve are rejected. An unsupported feature gets a 400 response that
//	    names it.
//	V8  A request that a fault rule holds blocks no other request. The store's lock is never held while evaluating
//	    a rule, reading a body or writing a response.
//	V9  A persistent account sends no response, even for a read or an error, until the state behind it is on
//	    disk. That state survives any process exit, batches stay atomic, and no ETag, LSN or _rid is reused.
package cosmos
