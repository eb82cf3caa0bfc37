module github.com/clusterluck/clusterluck/transport

go 1.27.0

require (
	github.com/flynn/noise v1.1.0
	github.com/fxamacker/cbor/v2 v2.10.0
	golang.org/x/crypto v0.62.0
	golang.org/x/sys v0.51.0
)

require github.com/x448/float16 v0.8.4 // indirect
