package client

import (
	"slices"
	"testing"
)

func TestFailoverPrefersMembersAndSkipsDepartedReplicas(t *testing.T) {
	var got []string
	for _, m := range failoverOrder([]Member{
		{Address: "failed member", State: "failed", Role: RoleMember},
		{Address: "failed replica", State: "failed", Role: RoleReplica},
		{Address: "replica", State: "alive", Role: RoleReplica},
		{Address: "member", State: "alive", Role: RoleMember},
		{Address: "member of an earlier release", State: "alive"},
	}) {
		got = append(got, m.Address)
	}
	if want := []string{"member", "member of an earlier release", "replica", "failed member"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
