package recycle

import (
	"math/rand/v2"
	"reflect"
	"weak"
)

// maxLength limits the memory that a busy connection keeps after one long pipeline.
const maxLength = 128

// List holds unused objects. The zero value is empty. It is not safe for concurrent use.
type List[T any] struct {
	free *[]*T // nil after Rest
	kept weak.Pointer[[]*T]
}

// Get returns a zero object. The caller must call Rest before its connection waits.
func (l *List[T]) Get() *T {
	if !l.wake() || len(*l.free) == 0 {
		return new(T)
	}
	free := *l.free
	last := len(free) - 1
	object := free[last]
	free[last] = nil
	*l.free = free[:last]
	if isChecked && !reflect.ValueOf(object).Elem().IsZero() {
		panic("recycle: an object was modified after its release")
	}
	return object
}

// Put releases an object that nothing will use again. The caller must call Rest before its connection waits.
func (l *List[T]) Put(object *T) {
	var zero T
	*object = zero
	if !l.wake() {
		l.free = new([]*T)
		l.kept = weak.Make(l.free)
	}
	if len(*l.free) < maxLength && !(isChecked && rand.IntN(2) == 0) {
		*l.free = append(*l.free, object)
	}
}

// Rest lets the garbage collector free the unused objects.
func (l *List[T]) Rest() { l.free = nil }

// wake sets free, and returns false if the objects have been collected.
func (l *List[T]) wake() bool {
	if l.free == nil {
		l.free = l.kept.Value()
	}
	return l.free != nil
}
