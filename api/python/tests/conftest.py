import contextlib
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from lab import COMMANDS, Driver, Relay, Site, find_free_address

from mqadmin.testing import run_broker


@pytest.fixture(scope="session")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder, address = tmp_path_factory.mktemp("tls"), find_free_address()
    cert, key = folder / "broker.crt", folder / "broker.key"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=DNS:broker.test"
    subprocess.run([*request.split(), "-out", cert, "-keyout", key], check=True, capture_output=True)
    settings = {"admin.listener": address, "admin.certfile": str(cert), "admin.keyfile": str(key)}
    with run_broker(settings | {"delayed_publish": "on", "max_message_size": "8000000", "overflow_wait": "60"}) as broker:
        site = Site(broker, address, cert)
        with site.channel:
            yield site


@pytest.fixture
def key_file(site: Site, tmp_path: Path) -> Path:
    path = tmp_path / "operator.key"
    path.write_text(site.create_key(key_role="operator").secret + "\n")
    return path


@pytest.fixture
def relay(site: Site) -> Iterator[Relay]:
    with contextlib.closing(Relay(site.address)) as relay:
        yield relay


@pytest.fixture(params=COMMANDS)
def start(request: pytest.FixtureRequest, site: Site) -> Iterator[Callable[..., Driver]]:
    """Run the test with the package for Go, and with both forms of that for Python."""
    with contextlib.ExitStack() as stack:

        def start(**options: object) -> Driver:
            driver = Driver(request.param, options if "address" in options else {"socket": site.broker.config.socket} | options)
            stack.callback(driver.kill)
            return driver

        yield start
