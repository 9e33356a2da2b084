"""The operator under measurement, in a process of its own."""

import http.client
import os
import re
import subprocess
from contextlib import closing
from pathlib import Path

LISTEN = "127.77.0.1:8080"
COUNTERS = "api_requests_total|reconcile_duration_seconds_count|reconciles_skipped_total"


class Operator:
    def __init__(self, program: Path, kubeconfig: str) -> None:
        # The soft limit of open files that containerd 2 gives a container.
        command = ["/bin/sh", "-c", 'ulimit -Sn 1024 && exec "$0" "$@"', str(program.resolve())]
        command += ["--identity", "many", "--lease-namespace", "default"]
        command += ["--listen", LISTEN, "--log", "warn"]
        self._process = subprocess.Popen(command, env={"KUBECONFIG": kubeconfig})

    def close(self) -> None:
        self._process.terminate()
        self._process.wait()

    def cpu_seconds(self) -> float:
        fields = self._read("stat").rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def memory(self) -> str:
        kib = dict(re.findall(r"(VmRSS|VmHWM):\s+(\d+)", self._read("status")))
        return f"{int(kib['VmRSS']) >> 10} MiB RSS, peak {int(kib['VmHWM']) >> 10} MiB"

    def counters(self) -> dict[str, float]:
        """The counts of reconciles and API requests, by series."""
        with closing(http.client.HTTPConnection(LISTEN)) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        samples = re.findall(rf"^quorate_operator_((?:{COUNTERS})\S*) (\S+)$", text, re.MULTILINE)
        return {series: float(value) for series, value in samples}

    def _read(self, name: str) -> str:
        return Path(f"/proc/{self._process.pid}/{name}").read_text()
