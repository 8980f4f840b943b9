#!/usr/bin/env bash
# python.sh [ARGUMENT]... runs Python with the package in api/python, its dependencies and its tools. The first call installs them into a
# virtual environment in the user's cache. Without arguments, it does only that.
set -euo pipefail
package=$(cd "$(dirname "$0")/../api/python" && pwd)
version=$(cat "$package/.python-version")
venv=${XDG_CACHE_HOME:-$HOME/.cache}/mqadmin-python/$version-$(cksum <"$package/pyproject.toml" | cut -d ' ' -f 1)
if [ ! -e "$venv/complete" ]; then
	command -v "python$version" >/dev/null || { echo "python$version is not installed; the package in api/python needs it" >&2 && exit 1; }
	"python$version" -m venv --clear "$venv"
	# Each checkout uses its own source, so only the dependencies of the package stay.
	"$venv/bin/pip" install --quiet --disable-pip-version-check --group "$package/pyproject.toml:dev" "$package" >&2
	"$venv/bin/pip" uninstall --quiet --yes mqadmin >&2
	touch "$venv/complete"
fi
[ $# = 0 ] || PYTHONPATH=${MQADMIN_PYTHON_PATH:-$package/src} exec "$venv/bin/python" "$@"
