module github.com/clusterluck/clusterluck/fuzz

go 1.27.0

require (
	github.com/clusterluck/clusterluck v0.0.0
	github.com/clusterluck/clusterluck/transport v0.0.0
	github.com/flynn/noise v1.1.0
	github.com/fxamacker/cbor/v2 v2.10.0
	github.com/leanovate/gopter v0.2.11 // later versions add hundreds of unused modules to the graph
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-jump v0.0.0-20211018200510-ba001c3ffce0 // indirect
	github.com/kr/pretty v0.3.0 // indirect
	github.com/rogpeppe/go-internal v1.16.0 // indirect
	github.com/x448/float16 v0.8.4 // indirect
	github.com/zeebo/xxh3 v1.2.1 // indirect
	golang.org/x/crypto v0.62.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
)

replace github.com/clusterluck/clusterluck => ..

replace github.com/clusterluck/clusterluck/transport => ../transport
