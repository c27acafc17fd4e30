package api_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"oneeffect/internal/ui/api"
)

func TestPrincipalOf_DefaultsToAnonymous(t *testing.T) {
	anonymous := api.PrincipalOf(t.Context())
	if anonymous.Name != api.Anonymous || !anonymous.May(api.Read) || !anonymous.May(api.Submit) || !anonymous.May(api.Operate) {
		t.Errorf("default principal: %+v", anonymous)
	}
	ctx := api.WithPrincipal(t.Context(), api.Principal{Name: "ada", Roles: []api.Role{api.Operate}})
	ada := api.PrincipalOf(ctx)
	if ada.Name != "ada" || !ada.May(api.Operate) || ada.May(api.Read) || ada.May(api.Submit) {
		t.Errorf("principal with only the operate role: %+v", ada)
	}
	if none := api.PrincipalOf(api.WithPrincipal(ctx, api.Principal{})); none.Name != "" || none.May(api.Read) {
		t.Errorf("empty principal: %+v", none)
	}
}

func TestNeeds_RoleFollowsMethodAndPath(t *testing.T) {
	for request, want := range map[[2]string]api.Role{
		{http.MethodGet, "/livez"}:                                        "",
		{http.MethodHead, "/readyz"}:                                      "",
		{http.MethodPost, "/livez"}:                                       api.Operate,
		{http.MethodGet, "/livez/"}:                                       api.Read,
		{http.MethodGet, "//livez"}:                                       api.Read,
		{http.MethodGet, "/v1/../livez"}:                                  api.Read,
		{http.MethodGet, "/"}:                                             api.Read,
		{http.MethodGet, "/openapi.json"}:                                 api.Read,
		{http.MethodGet, "/v1/executions"}:                                api.Read,
		{http.MethodGet, "/v1/executions/82f3/timeline"}:                  api.Read,
		{http.MethodGet, "/v1/dead-letters"}:                              api.Read,
		{http.MethodPost, "/v1/executions"}:                               api.Submit,
		{http.MethodPost, "/v1%2Fexecutions/"}:                            api.Operate,
		{http.MethodPost, "/v1/executions/82f3/cancel"}:                   api.Operate,
		{http.MethodPost, "/v1/executions/82f3/replay"}:                   api.Operate,
		{http.MethodPost, "/v1/executions/82f3/resolve"}:                  api.Operate,
		{http.MethodPost, "/v1/executions/82f3/replay/dry-run"}:           api.Read,
		{http.MethodPost, "/v1/executions/a%2Freplay%2Fdry-run/replay"}:   api.Operate,
		{http.MethodPost, "/v1/executions/a/replay/dry-run/../../replay"}: api.Operate,
		{http.MethodPost, "/v1/batches"}:                                  api.Submit,
		{http.MethodPost, "/v1/types/t/pause"}:                            api.Operate,
		{http.MethodPost, "/v1/dead-letters/discard"}:                     api.Operate,
		{http.MethodDelete, "/v1/executions"}:                             api.Operate,
		{http.MethodOptions, "/v1/executions"}:                            api.Operate,
		{"FETCH", "/"}:                                                    api.Operate,
	} {
		if got := api.Needs(httptest.NewRequest(request[0], request[1], nil)); got != want {
			t.Errorf("%s %s needs %q, want %q", request[0], request[1], got, want)
		}
	}
}
