package testenv

import (
	"context"
	"reflect"
)

// A FakeHost has the fields of sibling.Host, in package membership/internal/sibling.
type FakeHost[S any] struct {
	Stats  func() S
	Drain  func(context.Context) error
	Resume func(context.Context) error
	Awaits func(id string) bool
}

// RegisterHost makes a *membership.Cluster report h as a host of entities, until cancel is called.
func RegisterHost[S any](node any, h FakeHost[S]) (cancel func()) {
	return CallSibling(node, "RegisterEntityHost", h)[0].Interface().(func())
}

// RegisterStats is like [RegisterHost] for a host that only has statistics.
func RegisterStats[S any](node any, stats func() S) (cancel func()) {
	return RegisterHost(node, FakeHost[S]{Stats: stats})
}

// CallSibling calls a method that a *membership.Cluster offers only through package
// membership/internal/sibling, which the tests of other modules cannot import. It panics if the method or
// its arguments do not fit.
func CallSibling(node any, method string, args ...any) []reflect.Value {
	hidden := reflect.ValueOf(node).Elem().FieldByName("reporterRoute").Field(0)
	f := reflect.NewAt(hidden.Type(), hidden.Addr().UnsafePointer()).MethodByName(method)
	values := make([]reflect.Value, len(args))
	for i, arg := range args {
		values[i] = reflect.ValueOf(arg).Convert(f.Type().In(i))
	}
	return f.Call(values)
}
