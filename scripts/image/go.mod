module github.com/mqadmin/mqadmin/scripts/image

go 1.26.0

require (
	github.com/google/go-cmp v0.7.0
	github.com/opencontainers/go-digest v1.0.0
	github.com/opencontainers/image-spec v1.1.1
	golang.org/x/crypto/x509roots/fallback v0.0.0-20261202032733-168022f7de66
)

require github.com/mqadmin/mqadmin v0.0.0

replace github.com/mqadmin/mqadmin => ../..
