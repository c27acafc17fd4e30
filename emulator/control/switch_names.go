package control

// knownSwitch describes an emulator behaviour that a test can switch off.
type knownSwitch struct {
	off       string // what the emulator does while the switch is off
	perEntity bool   // may also be turned off for one entity: "name/entity"
}

// knownSwitches lists the emulator behaviours that a test can switch off. The code that implements a behaviour
// checks its switch with Hub.Off.
var knownSwitches = map[string]knownSwitch{
	// Messages and locks in queues.
	"servicebus.ttl":                   {off: "new messages never expire"},
	"servicebus.ttl-ceiling":           {off: "a message's TTL can exceed its entity's TTL"},
	"servicebus.locked-unexpired":      {off: "a message whose TTL elapses while it is locked expires on settlement"},
	"servicebus.deferred-unexpired":    {off: "deferred messages expire"},
	"servicebus.dead-letter-unexpired": {off: "dead letters expire"},
	"servicebus.dead-letter-expired":   {off: "expired messages are discarded instead of dead-lettered"},
	"servicebus.dead-letter-reason":    {off: "messages dead-lettered by the broker have no reason or description"},
	"servicebus.dead-letter-count":     {off: "dead-lettering resets the delivery count"},
	"servicebus.dead-letter-uncounted": {off: "failed deliveries from a dead-letter queue increment the delivery count"},
	"servicebus.dead-letter-forward":   {off: "dead letters are not forwarded"},
	"servicebus.dead-letter-accepted":  {off: "a dead-letter request gets the rejected outcome"},
	"servicebus.max-delivery":          {off: "MaxDeliveryCount is ignored"},
	"servicebus.delivery-count":        {off: "delivery counts never increase, so they never cause dead-lettering"},
	"servicebus.count-from-zero":       {off: "the AMQP delivery-count includes the current delivery"},
	"servicebus.abandon-counted":       {off: "abandoning does not increment the delivery count"},
	"servicebus.release-uncounted":     {off: "releasing increments the delivery count"},
	"servicebus.header-limit":          {off: "message properties have no size limit, on send or on settlement"},
	"servicebus.modified-properties":   {off: "property changes in a settlement are ignored"},
	"servicebus.receivers-in-turn":     {off: "the most recent waiting receiver is served first"},
	"servicebus.receive-and-delete":    {off: "receive-and-delete leaves the message in the queue"},
	"servicebus.old-place":             {off: "an unlocked message moves to the back of a queue without sessions"},
	"servicebus.deferral":              {off: "a deferred message becomes available again immediately"},
	"servicebus.deferred-lock-token":   {off: "deferred messages are returned without a lock token"},
	"servicebus.lock-expiry":           {off: "message and session locks never expire"},
	"servicebus.lock-expiry-counted":   {off: "lock expiry does not increment the delivery count"},
	"servicebus.lock-renewal":          {off: "lock renewal reports success but does not extend the lock"},
	"servicebus.lock-lost":             {off: "settling with a stale lock reports success but changes nothing"},
	"servicebus.locks-survive":         {off: "closing a link releases its message locks"},
	"servicebus.duplicate-detection":   {off: "a message with a duplicate MessageID is enqueued"},
	"servicebus.scheduled-duplicates":  {off: "scheduled messages skip duplicate detection"},
	"servicebus.schedule":              {off: "scheduled messages are available immediately"},
	"servicebus.activation-number":     {off: "a scheduled message keeps its sequence number and enqueued time, in a queue without sessions"},
	"servicebus.activation-state":      {off: "a scheduled message still has the state Scheduled once it is due, as it can in Azure"},
	"servicebus.cancel-scheduled":      {off: "cancelling a scheduled message reports success but has no effect"},
	"servicebus.session-lock":          {off: "another receiver can accept a locked session by name"},
	"servicebus.session-freed":         {off: "a session stays locked after its receiver closes"},
	"servicebus.session-turns":         {off: "the newest session with messages is assigned first"},
	"servicebus.session-messages":      {off: "new messages of an unlocked session go to the receiver of another session"},
	"servicebus.session-withdrawal":    {off: "sessions are assigned to clients that have stopped waiting"},
	"servicebus.session-close-uncounted": {
		off: "closing a session increments the delivery count of its locked messages"},
	"servicebus.session-lock-expiry-counted": {
		off: "session lock expiry does not increment delivery counts"},
	"servicebus.empty-session-state": {off: "an empty session state is stored instead of clearing the state"},

	// Topics and forwarding.
	"servicebus.subscription-rules": {off: "subscriptions receive every message regardless of their rules"},
	"servicebus.rule-actions":       {off: "rule actions are ignored"},
	"servicebus.topic-fan-out":      {off: "only a topic's first subscription gets messages"},
	"servicebus.auto-forward":       {off: "messages are not auto-forwarded"},
	"servicebus.hop-limit":          {off: "forwarding has no hop limit, so a cycle never stops"},
	"servicebus.enqueued-number":    {off: "a forwarded message loses its original sequence number"},

	// Sending and message format.
	"servicebus.batch-atomic":         {off: "a rejected batch still enqueues the messages before the invalid one"},
	"servicebus.batch-envelope":       {off: "a batch is enqueued as one message, in its envelope"},
	"servicebus.size-limit":           {off: "messages and batches have no size limit"},
	"servicebus.max-message-size":     {off: "the maximum message size is not advertised to senders"},
	"servicebus.entity-size":          {off: "entities are never full"},
	"servicebus.auto-delete":          {off: "AutoDeleteOnIdle is ignored"},
	"servicebus.entity-status":        {off: "disabled entities behave as if active"},
	"servicebus.foreign-annotations":  {off: "all sender annotations are dropped, including custom ones"},
	"servicebus.message-id":           {off: "no MessageID is generated for a message that lacks one"},
	"servicebus.stripped-annotations": {off: "senders can set annotations reserved for the broker"},
	"servicebus.exact-annotations":    {off: "active messages carry an annotation with their state"},
	"servicebus.peek-unlocked":        {off: "peeking exposes other receivers' locks"},
	"servicebus.peek-full":            {off: "a peek is short: it returns at most two messages, however many there are"},
	"servicebus.peek-current":         {off: "a peek is late: it omits the messages that were enqueued in the last second"},
	"servicebus.delivery-tag":         {off: "delivery tags have the bytes of the lock token in the wrong order"},

	// Connections, links and authorisation.
	"servicebus.cbs-freed":           {off: "a connection can put tokens in one session only"},
	"servicebus.put-token-not-found": {off: "a token for an entity that does not exist is accepted"},
	"servicebus.auth":                {off: "any token is accepted and grants all rights"},
	"servicebus.claims":              {off: "links require no token or claim"},
	"servicebus.change-detaches":     {off: "links stay attached when their entity is updated or deleted"},
	"servicebus.token-expiry":        {off: "links and connections outlive their tokens"},
	"servicebus.idle-link":           {off: "idle links stay attached"},
	"servicebus.idle-connection":     {off: "connections without links stay open"},

	// Documents: preconditions, batches, patches.
	"cosmos.if-match":          {off: "If-Match is ignored: the last writer wins", perEntity: true},
	"cosmos.check-and-write":   {off: "a single write's precondition is not checked atomically, so all concurrent writers can succeed"},
	"cosmos.create-once":       {off: "creating an existing item replaces it"},
	"cosmos.absent":            {off: "replacing or deleting a missing item reports success"},
	"cosmos.upsert-absent":     {off: "an upsert of a missing item with If-Match is rejected"},
	"cosmos.new-etag":          {off: "a replaced item keeps its ETag"},
	"cosmos.batch-if-match":    {off: "If-Match is ignored in a transactional batch"},
	"cosmos.batch-atomic":      {off: "a failed batch does not roll back its earlier operations"},
	"cosmos.batch-isolated":    {off: "readers can see a partly applied batch"},
	"cosmos.batch-own-view":    {off: "a batch operation does not see earlier writes in the same batch"},
	"cosmos.failed-dependency": {off: "earlier operations in a failed batch report success instead of 424"},
	"cosmos.failing-status":    {off: "the operation that failed a batch reports 424 like the others"},
	"cosmos.batch-limit":       {off: "a batch may have any number of operations"},
	"cosmos.size-limit":        {off: "items and batches have no size limit"},
	"cosmos.patch-condition":   {off: "patch conditions are ignored"},
	"cosmos.patch-atomic":      {off: "a failed patch does not roll back its earlier operations"},
	"cosmos.patch-limit":       {off: "a patch may have any number of operations"},
	"cosmos.partition-key":     {off: "an item is stored under the request's partition key even if its own differs"},
	"cosmos.unique-keys":       {off: "unique keys are not enforced"},
	"cosmos.timestamp":         {off: "a replaced item keeps its _ts"},
	"cosmos.one-clock":         {off: "the Date header uses system time while _ts uses emulator time"},
	"cosmos.session-rises":     {off: "session tokens never advance"},
	"cosmos.session-read":      {off: "a read can return data older than its session token"},
	"cosmos.strong-read":       {off: "a strong read can return stale data"},
	"cosmos.session-reached":   {off: "a session token that is ahead of the data is accepted"},

	// Time to live.
	"cosmos.ttl":       {off: "items never expire"},
	"cosmos.ttl-item":  {off: "per-item TTL is ignored"},
	"cosmos.ttl-never": {off: "an item with a TTL of -1 expires after the container's default TTL"},
	"cosmos.ttl-read":  {off: "point reads return expired items"},
	"cosmos.ttl-write": {off: "writes and batches treat expired items as existing"},
	"cosmos.ttl-query": {off: "queries return expired items"},
	"cosmos.ttl-feed":  {off: "the change feed returns expired items"},

	// Queries and feeds.
	"cosmos.feed-order":   {off: "the change feed is ordered by item creation"},
	"cosmos.continuation": {off: "continuations are offsets, so writes between pages skip or repeat results"},
	"cosmos.gateway":      {off: "the gateway serves cross-partition ORDER BY and aggregates"},

	// Authorisation and throttling.
	"cosmos.auth":            {off: "any key or token is accepted"},
	"cosmos.token-expiry":    {off: "expired test credential tokens are accepted"},
	"cosmos.token-signature": {off: "test credential tokens are accepted with any key"},
	"cosmos.date-skew":       {off: "request signatures never expire"},
	"cosmos.retry-after":     {off: "throttled responses omit the retry delay"},

	"downstream.idempotency": {off: "Idempotency-Key is ignored: every call has a new effect"},
	"downstream.reply-ends":  {off: "response bodies never end"},
}
