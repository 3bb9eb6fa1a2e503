"""Installs llama-server, Ollama and OpenAI's client, which Debian lacks. Only the first call on a machine downloads."""

import shutil
import subprocess
import unittest
from pathlib import Path

LLAMA_CPP, OLLAMA, OPENAI = "9222", "0.24.0", "6.30.1"
PROGRAMS = {"llama-server": f"llama.cpp={LLAMA_CPP}=cpu*", "ollama": f"ollama={OLLAMA}=cpu*"}


def install() -> Path:
    """Returns a folder with a prefix for each program, and `node_modules`."""
    folder = Path.home() / f".cache/jetway/model-servers/{LLAMA_CPP}-{OLLAMA}-{OPENAI}"
    if not (folder / "finished").exists():
        if not shutil.which("micromamba"):
            raise unittest.SkipTest("missing: micromamba, which installs llama.cpp and Ollama from conda-forge")
        # In one prefix, Ollama would load the libraries of llama.cpp, and crash.
        for program, package in PROGRAMS.items():
            subprocess.run(["micromamba", "create", "--quiet", "--yes", "--prefix", folder / program,
                            "--override-channels", "-c", "conda-forge", package], check=True, timeout=600)
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", folder,
                        f"openai@{OPENAI}"], check=True, timeout=300)
        (folder / "finished").touch()
    return folder
