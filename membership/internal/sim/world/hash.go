package world

import (
	"fmt"
	"reflect"
	"strconv"
)

// mix adds numbers to the hash of the run.
func (w *World) mix(numbers ...uint64) {
	h := w.hash ^ uint64(w.now)
	for _, n := range numbers {
		h = (h ^ n) * 0x9e3779b97f4a7c15
		h ^= h >> 32
	}
	w.hash = h
}

func (w *World) mixText(s string) {
	w.mix(uint64(len(s)))
	for i := range len(s) {
		w.mix(uint64(s[i]))
	}
}

// mixValue adds all exported content of an addressable value to the hash. It uses reflection, so
// that no new field of a message can be left out.
func (w *World) mixValue(v reflect.Value) {
	if v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		w.mixReference(v)
		return
	}
	switch {
	case v.CanUint():
		w.mix(v.Uint())
	case v.CanInt():
		w.mix(uint64(v.Int()))
	case v.Kind() == reflect.Bool:
		w.mixText(strconv.FormatBool(v.Bool()))
	case v.Kind() == reflect.String:
		w.mixText(v.String())
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Array:
		w.mix(uint64(v.Len()))
		for i := range v.Len() {
			w.mixValue(v.Index(i))
		}
	case v.Kind() == reflect.Struct:
		if table, ok := v.Addr().Interface().(interface{ Sum() uint64 }); ok {
			w.mix(table.Sum())
			return
		}
		for _, field := range v.Fields() {
			if field.CanInterface() {
				w.mixValue(field)
			}
		}
	default:
		panic(fmt.Sprintf("world: cannot hash a value of type %v", v.Type()))
	}
}

// mixReference is mixValue for a pointer or an interface.
func (w *World) mixReference(v reflect.Value) {
	if v.IsNil() {
		w.mix(0)
		return
	}
	switch x := v.Interface().(type) {
	case error:
		w.mixText(x.Error())
	case interface{ Hash() uint64 }: // an entry or a record
		w.mix(x.Hash())
	default:
		if v.Kind() == reflect.Interface { // a message
			w.mixText(reflect.Indirect(v.Elem()).Type().Name())
		}
		w.mixValue(v.Elem())
	}
}
