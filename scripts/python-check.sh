#!/usr/bin/env bash
# python-check.sh [PYTEST_FLAG]... checks the package in api/python. Its tests use the package as pip installs it, and the programs in bin.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
python=$root/scripts/python.sh
cd "$root/api/python"
installed=$(mktemp -d)
trap 'rm -rf "$installed"' EXIT
"$python" -m pip install --quiet --no-index --no-deps --no-build-isolation --root-user-action ignore --target "$installed" .
{ "$python" -m ruff check && "$python" -m ruff format --check && "$python" -m mypy; } &
status=0
PATH=$root/bin:$PATH MQADMIN_PYTHON_PATH=$installed "$python" -m pytest --quiet --numprocesses 3 "$@" || status=1
wait $! && exit $status
