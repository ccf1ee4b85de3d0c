package token

import "testing"

func TestExceeds(t *testing.T) {
	for _, test := range []struct{ more, less Grant }{
		{Grant{Role: Read, Prefix: "1/"}, Grant{Role: Monitor}},
		{Grant{Role: Write, MaxSize: 1, DenyBulkDelete: true}, Grant{Role: Read}},
		{Grant{Role: Read}, Grant{Role: Read, Prefix: "1/"}},
		{Grant{Role: Write}, Grant{Role: Write, MaxSize: 1}},
		{Grant{Role: Write, MaxSize: 2}, Grant{Role: Write, MaxSize: 1}},
		{Grant{Role: Write}, Grant{Role: Write, DenyBulkDelete: true}},
	} {
		if !test.more.Exceeds(test.less) || test.less.Exceeds(test.more) || test.less.Exceeds(test.less) {
			t.Errorf("want only %+v to exceed %+v", test.more, test.less)
		}
	}
}
