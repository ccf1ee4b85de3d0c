package access

import (
	"reflect"
	"testing"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

var shop = token.Grant{Role: token.Write, Name: "shop", Prefix: "shop/"}

// argumentsFor returns arguments for a method that put key wherever a key or a prefix can be.
func argumentsFor(method reflect.Type, key string) (args []reflect.Value) {
	examples := []any{
		key,
		[]string{key},
		[]record{{Key: key}},
		Write{Key: key},
		Update{Key: key},
		replication.Span{Prefix: key},
		replication.PrefixDeletion{Prefix: key},
	}
	for in := range method.Ins() {
		arg := reflect.Zero(in)
		for _, example := range examples {
			if reflect.TypeOf(example) == in {
				arg = reflect.ValueOf(example)
			}
		}
		args = append(args, arg)
	}
	return args
}

// reachesBackend calls a method of a view whose backend is nil, so that a call of the backend
// panics.
func reachesBackend(method reflect.Value, key string) (reaches bool) {
	defer func() { reaches = recover() != nil }()
	method.Call(argumentsFor(method.Type(), key))
	return false
}

// The test finds the methods by reflection, so it also covers those that are added later.
func TestNoMethodReachesAKeyOutsideTheScope(t *testing.T) {
	for status, newView := range map[reflect.Type]func(*Policy) any{
		reflect.TypeFor[ClusterStatus](): func(p *Policy) any { return NewCoordinator(p, nil) },
		reflect.TypeFor[StoreStatus]():   func(p *Policy) any { return NewStore(p, nil) },
	} {
		var quotas *Quotas
		scoped := reflect.ValueOf(newView(quotas.Policy(shop)))
		unrestricted := reflect.ValueOf(newView(quotas.Policy(token.Grant{Role: token.Admin})))
		for i := range scoped.NumMethod() {
			name := scoped.Type().Method(i).Name
			if _, revealsNoKeys := status.MethodByName(name); revealsNoKeys || name == "Databases" {
				continue // Databases filters its result instead
			}
			if reachesBackend(scoped.Method(i), "blog/a") {
				t.Errorf("%s reaches a key outside the scope", name)
			}
			needsAllKeys := name == "Backup" || name == "BackupLocal" || name == "Restore"
			if got := reachesBackend(scoped.Method(i), "shop/a"); got == needsAllKeys {
				t.Errorf("%s reaches the backend for a key in the scope: %t", name, got)
			}
			if !reachesBackend(unrestricted.Method(i), "blog/a") {
				t.Errorf("%s rejects an unrestricted token", name)
			}
		}
	}
}

func TestAScopedReadTokenChangesNothing(t *testing.T) {
	reader := shop
	reader.Role = token.Read
	c := reflect.ValueOf(NewCoordinator(new(Quotas).Policy(reader), nil))
	for _, name := range []string{"Write", "Update", "DeletePrefix", "ResolveConflict", "Restore"} {
		if reachesBackend(c.MethodByName(name), "shop/a") {
			t.Errorf("%s reaches the backend", name)
		}
	}
}
