"""What the Python applications share. The protocol is described in ../doc.go."""

import os
import sys
import time
from collections.abc import Callable
from pathlib import Path

QUEUE = os.environ["QUEUE"]


def redis_url() -> str:
    """Return the address, login and TLS settings as a URL."""
    url = "{REDIS_USER}:{REDIS_PASSWORD}@{REDIS_HOST}:{REDIS_PORT}/0".format_map(os.environ)
    if tls := os.environ["REDIS_TLS"]:
        files = f"ssl_ca_certs={tls}/ca.pem&ssl_certfile={tls}/cert.pem&ssl_keyfile={tls}/key.pem"
        return f"rediss://{url}?ssl_cert_reqs=required&{files}"
    return f"redis://{url}"


def perform(name: str) -> None:
    """Run one job."""
    with Path("jobs").open("a") as jobs:
        jobs.write(f"{name}\n")
    while Path("hold").exists():
        Path("held").touch()
        time.sleep(0.02)


def produce(submit: Callable[[str], object]) -> None:
    """Call submit for each line of the input and report the result."""
    for line in sys.stdin:
        try:
            submit(f"{line.strip()}.0")
            print("ok", flush=True)
        except Exception as error:  # noqa: BLE001 - the test counts every kind of error
            print(repr(error), flush=True)
