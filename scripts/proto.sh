#!/usr/bin/env bash
# Generates Go and Python code from every .proto file, and docs/reference/api.md and the OpenAPI document from their comments;
# lints the public API and compares it with the one that was released last
# (proto/released.binpb): what that has must stay.
set -euo pipefail
cd "$(dirname "$0")/.."
buf=(go tool "-modfile=$PWD/scripts/tools/buf.mod" buf)
"${buf[@]}" generate proto --template proto/buf.gen.yaml
for dir in internal/cluster/meta/metapb internal/cluster/clusterpb; do
	(cd "$dir" && "${buf[@]}" generate)
done
rm -f api/python/src/mqadmin/v1/*_pb2*
scripts/python.sh -m grpc_tools.protoc -I proto --{python,pyi}_out=api/python/src proto/mqadmin/v1/*.proto
grep -l '^service ' proto/mqadmin/v1/*.proto | xargs scripts/python.sh -m grpc_tools.protoc -I proto --grpc_python_out=api/python/src
"${buf[@]}" lint proto
"${buf[@]}" breaking proto --against proto/released.binpb
"${buf[@]}" build proto -o - | go run ./scripts/apidoc -openapi internal/admin/rest/openapi.json >docs/reference/api.md
