package exportfile

import (
	"bytes"
	"errors"
	"unicode/utf8"
)

// A Key is a key in JSON, which cannot hold arbitrary bytes in a string.
type Key struct {
	Key   string `json:"key"`
	Bytes []byte `json:"key_base64,omitempty"` // only if the key is not valid UTF-8
}

// NewKey returns the JSON form of key.
func NewKey(key string) Key {
	if utf8.ValidString(key) {
		return Key{Key: key}
	}
	return Key{key, []byte(key)}
}

// String returns the key.
func (k Key) String() string {
	if k.Bytes != nil {
		return string(k.Bytes)
	}
	return k.Key
}

// Check returns an error unless the two forms are of the same key, as they are unless only one was edited.
func (k Key) Check() error {
	if k.Bytes == nil || k.Key == "" || k.Key == string(bytes.Runes(k.Bytes)) {
		return nil
	}
	return errors.New(`"key" differs from "key_base64"; remove the one that is wrong`)
}
