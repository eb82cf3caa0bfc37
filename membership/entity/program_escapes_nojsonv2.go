//go:build !goexperiment.jsonv2

package entity

// stableEscapes returns text, because this version of encoding/json defines the escape sequences of documents.
func stableEscapes(text []byte, _ any) []byte { return text }
