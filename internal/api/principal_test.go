package api_test

import (
	"testing"

	"oneeffect/internal/api"
)

func TestWhoeverIsNotAskedIsAnonymousAndWhoIsHasItsOwnRolesOnly(t *testing.T) {
	anonymous := api.PrincipalOf(t.Context())
	if anonymous.Name != api.Anonymous || !anonymous.May(api.Read) || !anonymous.May(api.Submit) || !anonymous.May(api.Operate) {
		t.Errorf("nobody said who asks: %+v", anonymous)
	}
	ctx := api.WithPrincipal(t.Context(), api.Principal{Name: "ada", Roles: []api.Role{api.Operate}})
	ada := api.PrincipalOf(ctx)
	if ada.Name != "ada" || !ada.May(api.Operate) || ada.May(api.Read) || ada.May(api.Submit) {
		t.Errorf("ada, who only operates, is %+v", ada)
	}
	if none := api.PrincipalOf(api.WithPrincipal(ctx, api.Principal{})); none.Name != "" || none.May(api.Read) {
		t.Errorf("somebody without a name or a role is %+v", none)
	}
}
