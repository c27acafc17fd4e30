package cosmos

import (
	"net/http"
	"net/url"
	"strings"
)

// target is the resource or feed that a request's URL path addresses.
type target struct {
	resourceType string // resource type in the signature: "", dbs, colls, docs, pkranges or offers
	link         string // resource link that the Authorization header signs

	path string // escaped URL path

	database  string
	container string
	item      string
	offer     string
	byRID     bool // the path had resource IDs instead of names
	single    bool // the path addresses one resource, not a feed
}

// locate parses the request's URL path. It splits the escaped form, because after decoding, a slash in an ID
// (%2F) would look like a separator.
func locate(r *http.Request) (target, *failure) {
	t := target{path: r.URL.EscapedPath()}
	path := strings.Trim(t.path, "/")
	if path == "" {
		return t, nil
	}
	segments := strings.Split(path, "/")
	for i, s := range segments {
		decoded, err := url.PathUnescape(s)
		if err != nil || decoded == "" {
			return t, badRequest("The request path %q is not well formed.", t.path)
		}
		segments[i] = decoded
	}
	// A path with an odd number of segments is a feed, and is signed with its parent's link. One with an even
	// number is a single resource, and is signed with its own link.
	last := len(segments) - len(segments)%2
	t.link, t.single = strings.Join(segments[:last], "/"), len(segments)%2 == 0
	t.resourceType = segments[len(segments)-1]
	if t.single {
		t.resourceType = segments[len(segments)-2]
	}
	for i := 0; i+1 < len(segments); i += 2 {
		switch kind, id := segments[i], segments[i+1]; {
		case kind == "dbs" && i == 0:
			t.database = id
		case kind == "colls" && i == 2:
			t.container = id
		case kind == "docs" && i == 4:
			t.item = id
		case kind == "offers" && i == 0:
			t.offer = id
			t.link = strings.ToLower(id)
		default:
			return t, unknownResource(kind, t.path)
		}
	}
	if (len(segments)+1)/2*2-1 != placeOf(t.resourceType) {
		return t, unknownResource(t.resourceType, t.path)
	}
	return t, nil
}

// placeOf returns the 1-based path segment in which a resource type appears, or 0 for an unknown type.
func placeOf(kind string) int {
	switch kind {
	case "dbs", "offers":
		return 1
	case "colls":
		return 3
	case "docs", "pkranges":
		return 5
	}
	return 0
}

// unserved describes the Azure resource types that the emulator does not implement, by path segment.
var unserved = map[string]string{
	"sprocs": "stored procedures", "triggers": "triggers", "udfs": "user-defined functions", "users": "users",
	"permissions": "permissions", "conflicts": "the conflict feed", "attachments": "attachments", "media": "media",
	"addresses": "addresses (direct mode)", "clientencryptionkeys": "client encryption keys", "topology": "topology",
	"schemas": "schemas", "snapshots": "snapshots", "partitionkeydeletes": "deletion by partition key",
}

func unknownResource(kind, path string) *failure {
	if what, ok := unserved[strings.ToLower(kind)]; ok {
		return notImplemented(what)
	}
	return badRequest("The request path %q names no resource: %q is not expected there.", path, kind)
}

// routable imitates Azure's routing gateway, which accepts some item IDs in a request body but rejects them
// in a URL path. The gateway decodes the path twice, so IDs with escapes or separators no longer match the
// signature and get a 401. IDs with control characters get a 400.
func routable(id string) *failure {
	if strings.ContainsFunc(id, func(c rune) bool { return c < ' ' || c == 0x7f }) {
		return badRequest("The item id in the request path contains control characters.")
	}
	twice, err := url.PathUnescape(id)
	if err != nil || twice != id || strings.ContainsAny(id, `/\#`) || strings.HasSuffix(id, " ") {
		return refuse(http.StatusUnauthorized, unauthorized)
	}
	return nil
}

// operation returns the request's operation name, as used in fault rules and the event log.
func (t target) operation(r *http.Request) string {
	if t.resourceType == "" {
		return "account"
	}
	if t.resourceType != "docs" {
		return "metadata"
	}
	if t.single {
		switch r.Method {
		case http.MethodPut:
			return "replace"
		case http.MethodPatch:
			return "patch"
		case http.MethodDelete:
			return "delete"
		}
		return "read"
	}
	if r.Method == http.MethodGet {
		if headerOf(r, "A-Im") != "" {
			return "change-feed"
		}
		return "query"
	}
	// Four operations share this path. Their headers distinguish them, and are checked in this order.
	switch {
	case isTrue(headerOf(r, "X-Ms-Cosmos-Is-Batch-Request")):
		return "batch"
	case isQuery(r):
		return "query"
	case isTrue(headerOf(r, "X-Ms-Documentdb-Is-Upsert")):
		return "upsert"
	}
	return "create"
}

func isQuery(r *http.Request) bool {
	media, _, _ := strings.Cut(headerOf(r, "Content-Type"), ";")
	return isTrue(headerOf(r, "X-Ms-Documentdb-Query")) || isTrue(headerOf(r, "X-Ms-Documentdb-Isquery")) ||
		strings.EqualFold(strings.TrimSpace(media), "application/query+json")
}

func isTrue(header string) bool { return strings.EqualFold(header, "true") }

// applicationID returns the application ID that precedes the SDK's name in a User-Agent header. The SDK
// replaces spaces in the ID with slashes.
func applicationID(userAgent string) string {
	before, _, found := strings.Cut(userAgent, "azsdk-go-azcosmos")
	if !found {
		return ""
	}
	return strings.TrimSpace(before)
}
